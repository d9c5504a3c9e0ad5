package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// A node returns and gets its share back. The connections that the other nodes have opened meanwhile
// outlive drain, and a restart of their agent. The limit counts from the moment of out.
func TestAReturnResetsNoConnection(t *testing.T) {
	t.Parallel()
	const drain = time.Second
	service := web("sourceip", "tcp/80")
	service.Drain = lab.Duration(drain)
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": service}})
	operator, healthy, away := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	require.NoError(t, away.Kill())
	shareBecomes(t, operator, away.Name, func(own int) bool { return own == 0 })
	open := generate(t, l, openConnections(l))
	wait(t, open)
	require.NoError(t, away.Start())
	shareBecomes(t, operator, away.Name, func(own int) bool { return own >= service.Buckets/3 })
	// Each connection has a request every 100 ms.
	require.NoError(t, open.AwaitMore(100*int(4*drain/(100*time.Millisecond)), time.Minute))
	install(t, l, healthy, healthy.Bin())
	lab.Eventually(t, moveLimit, "a healthy cluster with drains that have no limit", func() error {
		if text := command(t, operator, "status"); !strings.Contains(text, "healthy") || !strings.Contains(text, "draining") || strings.Contains(text, "at most") {
			return fmt.Errorf("status is\n%s", text)
		}
		return nil
	})
	noFailure(t, "open connections", open.Records())

	out := time.Now()
	command(t, operator, "out", healthy.Name, "--wait")
	wait(t, open)
	records := finish(t, "open connections", open)
	for _, r := range records.Failed() {
		if r.Start.Add(r.Latency).Before(out.Add(drain)) {
			t.Errorf("%s failed before the limit: %s", r.Client, r.Detail)
		}
	}
	assert.NotEmpty(t, records.Failed(), "out has ended no connection")
}
