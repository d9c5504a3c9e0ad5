package load

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

func TestMain(m *testing.M) {
	os.Exit(lab.Program{Run: m.Run, Roles: Roles()}.Main())
}

// shared is an address that tests give to nodes.
var shared = netip.AddrFrom4([4]byte{192, 168, 56, 20})

// start builds a lab with servers on all nodes.
func start(t *testing.T, nodes int) *lab.Lab {
	t.Helper()
	l := lab.Start(t, lab.Options{Nodes: nodes, Clients: 1})
	require.NoError(t, NewServers(Service{HTTP: []string{":80"}, UDP: []string{":7000"}}).Start(l.Nodes...))
	return l
}

// finish runs a plan with a count to its end.
func finish(t *testing.T, l *lab.Lab, p Plan) Records {
	t.Helper()
	run, err := Start(l.Clients[0].Namespace, p)
	require.NoError(t, err)
	records, err := run.Wait()
	require.NoError(t, err)
	return records
}

// watch starts a capture at the first client.
func watch(t *testing.T, l *lab.Lab) *Capture {
	t.Helper()
	w, err := StartCapture(l, l.Clients[0])
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, w.Close())
	})
	return w
}

// plan is 200 clients asking one node.
func plan(l *lab.Lab, kind Kind, port uint16) Plan {
	return Plan{
		Kind: kind, Target: netip.AddrPortFrom(l.Nodes[0].Port.Addr, port),
		Sources: l.Clients[0].SourceList(100), Rate: 1000, Count: 200, Timeout: time.Second,
	}
}
