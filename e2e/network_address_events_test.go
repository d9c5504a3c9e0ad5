package e2e

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/e2e/lab"
)

// addressEvents restarts an agent, and returns the kernel's events about each address: true for one that adds
// or renews it. It returns those until the agent has stopped, and those after.
func addressEvents(t *testing.T, l *lab.Lab, n *lab.Node) (atStop, atStart map[netip.Addr][]bool) {
	t.Helper()
	updates, done := make(chan netlink.AddrUpdate, 1000), make(chan struct{})
	defer close(done)
	require.NoError(t, n.Do(func() error { return netlink.AddrSubscribe(updates, done) }))
	until := func(mark string) map[netip.Addr][]bool {
		inNode(t, n, "ip", "address", "add", mark, "dev", "lo")
		events := map[netip.Addr][]bool{}
		for u := range updates {
			addr, _ := netip.AddrFromSlice(u.LinkAddress.IP)
			if addr = addr.Unmap(); addr.String() == mark {
				break
			}
			events[addr] = append(events[addr], u.NewAddr)
		}
		return events
	}
	require.NoError(t, n.Stop())
	atStop = until("198.51.100.1")
	require.NoError(t, n.Start())
	require.NoError(t, n.AwaitReady(formLimit))
	whole(t, l, formLimit)
	return atStop, until("198.51.100.2")
}

// Programs such as strongSwan know the machine's addresses from the kernel's events.
func TestARestartDoesNotTellThatTheVirtualIPIsGone(t *testing.T) {
	t.Parallel()
	four, six := web("sourceip", "tcp/80"), web("sourceip", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"four": four, "six": six}})
	atStop, atStart := addressEvents(t, l, l.Nodes[1])
	for when, events := range map[string]map[netip.Addr][]bool{"stop": atStop, "start": atStart} {
		if added := events[serviceAddr]; len(added) > 0 && !added[len(added)-1] {
			t.Errorf("the last event of the %s removes %s: %v", when, serviceAddr, added)
		}
		if slices.Contains(events[sixthAddr], false) {
			t.Errorf("the %s removes %s", when, sixthAddr)
		}
	}
}

// The first two releases cannot run a cluster that uses newer features, as each one from init does. So nothing
// has to be converted for them.
func TestARestartRemovesNoAddress(t *testing.T) {
	t.Parallel()
	service := web("sourceip", "tcp/80")
	service.OtherPorts = "closed"
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": service}})
	atStop, atStart := addressEvents(t, l, l.Nodes[1])
	if added := append(atStop[serviceAddr], atStart[serviceAddr]...); slices.Contains(added, false) {
		t.Errorf("an event removes %s: %v", serviceAddr, added)
	}
}
