package e2e

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A switch that snoops stops sending frames to a node that leaves the multicast group. So no end of
// an agent makes its node leave, because the kernel goes on answering. Only `earshot flush` does.
func TestTheGroupOutlivesTheAgent(t *testing.T) {
	t.Parallel()
	four, six := web("sourceip", "tcp/80"), web("sourceip", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newCluster(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"four": four, "six": six}})
	n, w := l.Nodes[0], watch(t, l)
	left := func() []load.Leave {
		t.Helper()
		all, err := w.Leaves()
		require.NoError(t, err)
		return slices.DeleteFunc(all, func(m load.Leave) bool { return m.From.String() != n.Port.MAC.String() })
	}
	for how, end := range map[string]func() error{"killed": n.Kill, "stopped": n.Stop} {
		require.NoError(t, end())
		require.NoError(t, n.Start())
		whole(t, l, formLimit)
		if all := left(); len(all) > 0 {
			t.Errorf("%s: the node left %v", how, all)
		}
	}
	require.NoError(t, errors.Join(n.Kill(), n.Flush()))
	lab.Eventually(t, moveLimit, "flushed: the node leaves both groups", func() error {
		if all := left(); len(all) < 2 {
			return errors.New("not yet")
		}
		return nil
	})
}
