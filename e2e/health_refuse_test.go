package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// No node can serve, and the service is to refuse clients then. Each client gets a reset at once
// from one node, although the servers run. Open connections stay, and new ones work as soon as the
// nodes can serve again.
func TestClientsAreRefusedWhenAllChecksFail(t *testing.T) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.Fallback = "refuse"
	c := newCheckedCluster(t, 3, service)
	open := generate(t, c.Lab, openConnections(c.Lab))
	wait(t, open)
	for _, n := range c.Nodes {
		c.setAlive(n, false)
	}
	refuses := func(want bool) {
		t.Helper()
		lab.Eventually(t, moveLimit, fmt.Sprintf("the status says that the service is refused: %v", want), func() error {
			s, err := statusOf(c.Nodes[0])
			if err == nil && s.service("web").Refuses != want {
				err = fmt.Errorf("%+v", s.service("web"))
			}
			return err
		})
	}
	refuses(true)
	if text := command(t, c.Nodes[0], "status"); !strings.Contains(text, "connections are refused") {
		t.Errorf("the status does not say so:\n%s", text)
	}
	allRefused(t, c)

	for _, n := range c.Nodes {
		c.setAlive(n, true)
	}
	refuses(false)
	t.Logf("whole again after %v", whole(t, c.Lab, formLimit))
	lab.Eventually(t, moveLimit, "every client is served", func() error { return countRefused(t, c, 100, 0) })
	noFailure(t, "open connections", finish(t, "open connections", open))
}

// allRefused waits until every node refuses clients. Then it demands that each of a thousand
// clients is refused at once by one node.
func allRefused(t *testing.T, c *checkedCluster) {
	t.Helper()
	lab.Eventually(t, moveLimit, "every client is refused", func() error { return countRefused(t, c, 100, 100) })
	wire := watch(t, c.Lab)
	records, err := generate(t, c.Lab, oneRequestEach(c.Lab, load.HTTP, webPort)).Wait()
	require.NoError(t, err)
	slowest := time.Duration(0)
	for _, r := range records {
		slowest = max(slowest, r.Latency)
		if r.Failure != load.Refused {
			t.Errorf("%s: %q by %s: %s", r.Client, r.Failure, r.Node, r.Detail)
		}
	}
	t.Logf("the slowest refusal took %v", slowest)
	if slowest >= time.Second { // TCP repeats a SYN after that time
		t.Errorf("a client waited %v to be refused", slowest)
	}
	answeredOnce(t, wire, load.TCP)
}

// countRefused returns an error unless this many of the clients are refused.
func countRefused(t *testing.T, c *checkedCluster, clients, want int) error {
	t.Helper()
	p := oneRequestEach(c.Lab, load.HTTP, webPort)
	p.Count, p.Sources = clients, p.Sources[:clients]
	records, err := generate(t, c.Lab, p).Wait()
	if err != nil {
		return err
	}
	got := 0
	for _, r := range records {
		if r.Failure == load.Refused {
			got++
		}
	}
	if got != want || len(records.Failed()) != want {
		return fmt.Errorf("%d of %d refused: %v", got, clients, records.Summary())
	}
	return nil
}
