//go:build kernels

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// upperLink is an interface that lies on a host's card, eth1.
type upperLink struct {
	name string
	kind string // the words after "ip link add ... type"
}

var (
	onVLAN   = upperLink{"eth1.7", "vlan id 7"}
	onBridge = upperLink{"br0", "bridge mcast_snooping 0"}
	onBond   = upperLink{"bond0", "bond mode active-backup miimon 50"}
)

// secondCard is the other port of a bond.
const secondCard = "eth3"

// build makes the interface on a node, and moves the node's address to it.
func (u upperLink) build(t *testing.T, l *lab.Lab, node *lab.Node) {
	t.Helper()
	n := node.Namespace
	runIn(t, n, "ip address flush dev eth1")
	if u == onVLAN {
		runIn(t, n, "ip link add link eth1 name %s type %s", u.name, u.kind)
	} else {
		runIn(t, n, "ip link add %s type %s", u.name, u.kind)
		ports := []string{"eth1"}
		if u != onBridge {
			runIn(t, l.Service, "ip link add %s.second up master %s type veth peer name %s netns /proc/%d/fd/%d",
				n.Name, l.Service.Name, secondCard, os.Getpid(), n.Fd())
			ports = append(ports, secondCard)
		}
		for _, port := range ports {
			runIn(t, n, "ip link set %s down", port) // a bond takes no port that is up
			runIn(t, n, "ip link set %s master %s", port, u.name)
			runIn(t, n, "ip link set %s up", port)
		}
	}
	runIn(t, n, "ip link set %s up", u.name)
	runIn(t, n, "ip address add %s/24 dev %s", node.Port.Addr, u.name)
	awaitLinkFile(t, n, u.name+"/operstate", "up")
}

// awaitLinkFile waits until a file below /sys/class/net has a value.
func awaitLinkFile(t *testing.T, n *lab.Namespace, file, want string) {
	t.Helper()
	lab.Eventually(t, moveLimit, file+" of "+n.Name, func() error {
		if got := strings.TrimSpace(runIn(t, n, "cat /sys/class/net/%s", file)); got != want {
			return fmt.Errorf("it is %q, want %q", got, want)
		}
		return nil
	})
}

// Two nodes are wired like virtualization hosts: a bond, a VLAN on it, and a bridge on a second VLAN.
// They serve on each of the three with a multicast and a stealth MAC, after one bond has changed its
// active port.
func TestBondVLANAndBridge(t *testing.T) {
	services := map[string]lab.Service{}
	for name, network := range map[string]byte{"bond0": 56, "bond0.7": 7, "br0": 8} {
		multicast, stealth := guestService(inVLAN(serviceAddr, network)), guestService(inVLAN(secondAddr, network))
		multicast.Interface, stealth.Interface, stealth.MACMode = name, name, "stealth"
		services[fmt.Sprint("multicast", network)], services[fmt.Sprint("stealth", network)] = multicast, stealth
	}
	l := guestLab(t, 2, services)
	client := l.Clients[0]
	for _, id := range []byte{7, 8} { // the switch passes tags on
		runIn(t, client.Namespace, "ip link add link eth1 name eth1.%d up type vlan id %[1]d", id)
		runIn(t, client.Namespace, "ip address add %s/24 dev eth1.%d", inVLAN(client.Port.Addr, id), id)
	}
	for _, n := range l.Nodes {
		onBond.build(t, l, n)
		require.NoError(t, client.RouteFrom(n.Namespace))
		runIn(t, n.Namespace, "ip link add link bond0 name bond0.7 up type vlan id 7")
		runIn(t, n.Namespace, "ip link add br0 up type %s", onBridge.kind)
		runIn(t, n.Namespace, "ip link add link bond0 name bond0.8 up master br0 type vlan id 8")
		runIn(t, n.Namespace, "ip address add %s/24 dev bond0.7", inVLAN(n.Port.Addr, 7))
		runIn(t, n.Namespace, "ip address add %s/24 dev br0", inVLAN(n.Port.Addr, 8))
	}
	startAndShare(t, l)

	n := l.Nodes[1]
	awaitLinkFile(t, n.Namespace, "bond0/bonding/active_slave", "eth1")
	require.NoError(t, n.Port.Unplug())
	awaitLinkFile(t, n.Namespace, "bond0/bonding/active_slave", secondCard)
	if c, code := runCheck(t, n); code != 0 || c.complains("`interface: ") || c.complains("balance-alb") {
		t.Errorf("check: exit status %d: %+v", code, c.complaints())
	}
	awaitEqualShares(t, l.Nodes...)
	for _, s := range services {
		assertServedBy(t, l, netip.MustParsePrefix(s.Address).Addr(), l.Nodes...)
	}
}

// A service on the card below a bond, a bridge or a VLAN answers nobody. The check names the right
// interface. For a port, the check and the agent fail.
func TestCardBelowAnotherInterfaceIsNamed(t *testing.T) {
	inGuest(t)
	for _, u := range []upperLink{onVLAN, onBridge, onBond} {
		t.Run(u.name, func(t *testing.T) {
			l := newEmptyLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": guestService(serviceAddr)}})
			n := l.Nodes[0]
			u.build(t, l, n)
			require.NoError(t, n.WriteConfig())
			c, code := runCheck(t, n)
			if !c.complains(u.name) {
				t.Errorf("check does not name %s: %+v", u.name, c.complaints())
			}
			if u == onVLAN {
				return
			}
			advice := "interface: " + u.name
			if code == 0 || !c.complains(advice) {
				t.Fatalf("want a check that fails with %q: exit status %d: %+v", advice, code, c.complaints())
			}
			r, err := n.Run("agent", "--config", n.ConfigFile())
			if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, advice) {
				t.Errorf("want an agent that fails with %q: exit status %d, %v\n%s", advice, r.Code, err, r.Stderr)
			}
		})
	}
}
