package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// pairOnInterfaces starts two nodes with `listen: eth1`. Each has an IPv6 address there, too.
func pairOnInterfaces(t *testing.T) *lab.Lab {
	t.Helper()
	testenv.Tool(t, "ip")
	l := newLab(t, lab.Options{Nodes: 2, Mature: "0s", Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	for _, n := range l.Nodes {
		n.Config.Listen = "eth1"
	}
	startAgents(t, l)
	return l
}

// An agent restarts while DHCP is away, and its interface has only an IPv6 address. It waits for the IPv4 address,
// where its peer looks for it.
func TestAnInterfaceInListenKeepsItsIPVersion(t *testing.T) {
	t.Parallel()
	l := pairOnInterfaces(t)
	n2 := l.Nodes[1]
	own := n2.Port.Addr.String() + "/24"
	inNode(t, n2, "ip", "address", "delete", own, "dev", "eth1")
	require.NoError(t, errors.Join(n2.Kill(), n2.Start()))
	lab.Eventually(t, formLimit, "the agent waits", func() error {
		if !strings.Contains(n2.Log(), "eth1 has no IPv4 address") {
			return fmt.Errorf("the log of %s does not say so", n2.Name)
		}
		return nil
	})
	inNode(t, n2, "ip", "address", "add", own, "dev", "eth1")
	require.NoError(t, n2.AwaitReady(formLimit))
	awaitStatus(t, n2, "both serve again", settledOn("web", "n1", "n2"))
}

func TestAPairMeetsAgainAfterAnOutageOfDHCP(t *testing.T) {
	longTest(t)
	const outage = 12 * time.Second // each agent looks at its address twice
	l := pairOnInterfaces(t)
	for _, n := range l.Nodes {
		inNode(t, n, "ip", "address", "delete", n.Port.Addr.String()+"/24", "dev", "eth1")
	}
	require.NoError(t, lab.Wait(t.Context(), outage))
	for _, n := range l.Nodes {
		require.True(t, n.Running(), "the agent of %s has given up its address", n.Name)
		inNode(t, n, "ip", "address", "add", n.Port.Addr.String()+"/24", "dev", "eth1")
	}
	for _, n := range l.Nodes {
		awaitStatus(t, n, "both serve again", settledOn("web", "n1", "n2"))
	}
}
