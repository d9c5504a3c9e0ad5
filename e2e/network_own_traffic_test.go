package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/lease"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A node's own connections use its own address, although the shared one is on the same interface.
func TestOwnConnectionsLeaveWithTheNodesOwnAddress(t *testing.T) {
	t.Parallel()
	four, six := web("sourceip", "tcp/80"), web("sourceip", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newCluster(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"four": four, "six": six}})
	c := l.Clients[0]
	for _, to := range []netip.Addr{c.Port.Addr, c.Port.IPv6, c.Source(7)} {
		ln, err := c.Listen("tcp", netip.AddrPortFrom(to, 9999).String())
		require.NoError(t, err)
		defer ln.Close()
		for _, n := range l.Nodes {
			want := n.Port.Addr
			if to.Is6() {
				want = n.Port.IPv6
			}
			for _, network := range []string{"tcp", "udp"} {
				conn, err := n.Dial(t.Context(), network, ln.Addr().String())
				require.NoError(t, err, "%s to %s", n.Name, to)
				if got := netip.MustParseAddrPort(conn.LocalAddr().String()).Addr(); got != want {
					t.Errorf("%s: %s to %s leaves with %s", n.Name, network, to, got)
				}
				conn.Close()
			}
		}
	}
}

// A node's ARP requests have its own address. For the virtual IP it sends the cluster MAC, at
// the start, after repairs, and when its interface gets another MAC.
func TestWhatNodesSayByARP(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Apart: true, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	w := watch(t, l)
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	cluster := ask(t, l.Nodes[0]).service("web").MAC
	for _, n := range l.Nodes {
		awaitAnnouncement(t, w, n.Port.MAC, cluster, 0)
	}
	n := l.Node("n2")
	t.Run("questions", func(t *testing.T) {
		// All nodes learn the client's address from its ARP request.
		allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
		for _, n := range l.Nodes {
			require.NoError(t, n.ForgetNeighbours())
		}
		allAnswered(t, l, oneRequestEach(l, load.HTTP, webPort))
		assertARPFrames(t, l, w, cluster)
	})
	t.Run("healing", func(t *testing.T) {
		before, logged := announcements(t, w, n.Port.MAC, cluster), len(n.Log())
		require.NoError(t, l.Isolate(n))
		lab.Eventually(t, moveLimit, "n2 loses its lease", func() error {
			if !strings.Contains(n.Log()[logged:], lease.LogLost) {
				return errors.New("not lost")
			}
			return nil
		})
		require.NoError(t, l.Heal())
		awaitAnnouncement(t, w, n.Port.MAC, cluster, before)
	})
	t.Run("another MAC", func(t *testing.T) {
		mac := net.HardwareAddr{0x02, 0xea, 56, 1, 0, 12}
		require.NoError(t, n.SetMAC(mac))
		awaitAnnouncement(t, w, mac, cluster, 0)
	})
}

// announcements counts the unasked ARP messages about the virtual IP from an interface.
func announcements(t *testing.T, w *load.Capture, from net.HardwareAddr, cluster string) int {
	t.Helper()
	all, err := w.ARPs()
	require.NoError(t, err)
	count := 0
	for _, a := range all {
		if a.From.String() == from.String() && a.Sender == serviceAddr && a.Target == serviceAddr && a.SenderMAC.String() == cluster {
			count++
		}
	}
	return count
}

// awaitAnnouncement waits until there are more announcements than before.
func awaitAnnouncement(t *testing.T, w *load.Capture, from net.HardwareAddr, cluster string, before int) {
	t.Helper()
	lab.Eventually(t, moveLimit, fmt.Sprintf("announcement from %s", from), func() error {
		if announcements(t, w, from, cluster) <= before {
			return errors.New("none")
		}
		return nil
	})
}

// assertARPFrames checks all ARP frames so far. Each node must have sent a request.
func assertARPFrames(t *testing.T, l *lab.Lab, w *load.Capture, cluster string) {
	t.Helper()
	all, err := w.ARPs()
	require.NoError(t, err)
	asked := map[string]int{}
	for _, a := range all {
		for _, n := range l.Nodes {
			if a.From.String() != n.Port.MAC.String() {
				continue
			}
			announcement := a.Sender == serviceAddr && a.Target == serviceAddr
			probe := a.Sender.IsUnspecified() // such a probe claims no address
			switch {
			case a.Sender == serviceAddr && a.SenderMAC.String() != cluster:
				t.Errorf("%s says that %s is at %s", n.Name, a.Sender, a.SenderMAC)
			case !a.Reply && !announcement && !probe && a.Sender != n.Port.Addr:
				t.Errorf("%s asks for %s as %s", n.Name, a.Target, a.Sender)
			case !a.Reply && a.Target == l.Clients[0].Port.Addr:
				asked[n.Name]++
			}
		}
		assert.NotEqual(t, cluster, a.From.String(), "a frame comes from the cluster MAC: %+v", a)
	}
	for _, n := range l.Nodes {
		assert.NotZero(t, asked[n.Name], "%s sent no ARP request, so the test shows nothing", n.Name)
	}
}

// Another host uses a virtual IP and sends nothing by itself. The nodes find it: the status
// names it, and the log does once.
func TestAStrangerWithASharedAddressIsFound(t *testing.T) {
	t.Parallel()
	four, six := web("sourceip", "tcp/80"), web("sourceip", "tcp/80")
	six.Address = sixthAddr.String() + "/64"
	l := newCluster(t, lab.Options{Nodes: 2, Clients: 2, Services: map[string]lab.Service{"four": four, "six": six}})
	otherHost := l.Clients[1]
	for _, address := range []string{four.Address, six.Address} {
		require.NoError(t, otherHost.AddAddress(address))
	}
	found := lab.Eventually(t, formLimit+moveLimit, "warnings", func() error {
		text := command(t, l.Nodes[0], "status")
		for _, a := range []netip.Addr{serviceAddr, sixthAddr} {
			want := fmt.Sprintf("n1, n2: the host with MAC %s on eth1 has %s", otherHost.Port.MAC, a)
			if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
				return fmt.Errorf("no %q in\n%s", want, text)
			}
		}
		return nil
	})
	t.Logf("both families, on both nodes, after %v", found)
	for _, n := range l.Nodes {
		for _, a := range []netip.Addr{serviceAddr, sixthAddr} {
			if told := strings.Count(n.Log(), fmt.Sprintf("address=%s interface=eth1 mac=%s", a, otherHost.Port.MAC)); told != 1 {
				t.Errorf("%s reported the other host %d times for %s", n.Name, told, a)
			}
		}
	}
}
