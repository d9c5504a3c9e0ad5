package e2e

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// If the config has a wrong interface, only the service at that interface fails (I2, I3), even
// after an agent restarts. When the config is corrected and read again, the service works.
func TestAMistypedInterfaceCostsItsServiceAlone(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n1 := l.Nodes[0]
	w := watch(t, l)
	news, open := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	wait(t, news)
	// file writes the service mail with this interface into a node's config.
	file := func(n *lab.Node, ifname string) {
		t.Helper()
		mail := web("sourceip", "tcp/80")
		mail.Address, mail.Interface = secondAddr.String()+"/24", ifname
		n.Config.Services = maps.Clone(n.Config.Services)
		n.Config.Services["mail"] = mail
		require.NoError(t, n.WriteConfig())
	}
	file(n1, "eht1")
	testenv.Contains(t, command(t, n1, "apply", "--yes"), "n1 would not serve it: interface eht1: no such interface")
	inStatus(t, n1, "n1: cannot serve mail: interface eht1: no such interface", true)
	awaitStatus(t, n1, "the others find the interface by the address", owners("mail", "n2", "n3"))
	wait(t, news)
	require.NoError(t, n1.Stop())
	require.NoError(t, n1.Start())
	lab.Eventually(t, formLimit, "all nodes have their share of web", func() error {
		s, err := statusOf(n1)
		if err != nil {
			return err
		}
		for _, n := range l.Nodes {
			if got := s.node(n.Name); !got.Alive || got.State != "in" || s.service("web").owned(n.Name) == 0 {
				return fmt.Errorf("%s: %+v", n.Name, got)
			}
		}
		return nil
	})
	wait(t, news)
	for _, n := range l.Nodes {
		file(n, "eth1")
		command(t, n, "reload")
	}
	t.Logf("whole after %v", whole(t, l, formLimit))
	inStatus(t, n1, "cannot serve mail", false)
	p := oneRequestEach(l, load.HTTP, webPort)
	p.Target = netip.AddrPortFrom(secondAddr, webPort)
	allAnswered(t, l, p)
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	answeredOnce(t, w, load.TCP)
}
