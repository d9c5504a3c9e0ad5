package load

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

// groupMAC reaches all nodes at once.
var groupMAC = net.HardwareAddr{0x01, 0x00, 0x5e, 0x28, 0x38, 0x14}

// holdShared gives the current namespace the virtual IP, and lets it accept all frames to the
// group.
func holdShared() error {
	link, err := netlink.LinkByName("eth1")
	if err != nil {
		return err
	}
	address := &netlink.Addr{IPNet: &net.IPNet{IP: shared.AsSlice(), Mask: net.CIDRMask(32, 32)}}
	if err := netlink.AddrAdd(link, address); err != nil {
		return err
	}
	conn, err := nftables.New()
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Family: nftables.TableFamilyNetdev, Name: "all"})
	chain := conn.AddChain(&nftables.Chain{
		Name: "in", Table: table, Type: nftables.ChainTypeFilter, Device: "eth1",
		Hooknum: nftables.ChainHookIngress, Priority: nftables.ChainPriorityFilter,
	})
	conn.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{ // meta pkttype set host
		&expr.Immediate{Register: 1, Data: []byte{unix.PACKET_HOST}},
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: 1},
	}})
	return conn.Flush()
}

// pointAtGroup gives the current namespace the group's MAC for the shared
// address.
func pointAtGroup() error {
	link, err := netlink.LinkByName("eth1")
	if err != nil {
		return err
	}
	return netlink.NeighAdd(&netlink.Neigh{
		LinkIndex: link.Attrs().Index, IP: shared.AsSlice(), HardwareAddr: groupMAC, State: netlink.NUD_PERMANENT,
	})
}

// allAnswer is a lab in which every node answers at the virtual IP.
func allAnswer(t *testing.T, nodes int) *lab.Lab {
	t.Helper()
	l := start(t, nodes)
	for _, n := range l.Nodes {
		// After a pause, all questions come at once: the burst counts, whatever the rate.
		for limit, value := range map[string]string{"icmp_ratelimit": "0", "icmp_msgs_per_sec": "100000", "icmp_msgs_burst": "100000"} {
			require.NoError(t, n.Sysctl("net/ipv4/"+limit, value))
		}
		require.NoError(t, n.Do(holdShared))
	}
	require.NoError(t, l.Clients[0].Do(pointAtGroup))
	return l
}

// I1: the capture finds two nodes that answer one client, for each protocol, even if the client
// notices nothing.
func TestCaptureSeesDoubleAnswers(t *testing.T) {
	for nodes, double := range map[int]bool{1: false, 2: true} {
		l := allAnswer(t, nodes)
		for _, c := range []struct {
			kind  Kind
			port  uint16
			proto Proto
		}{{HTTP, 80, TCP}, {HTTP, 82, TCP}, {UDP, 7000, Datagram}, {UDP, 7001, Datagram}, {ICMP, 0, Echo}} {
			w := watch(t, l)
			p := plan(l, c.kind, c.port)
			p.Target = netip.AddrPortFrom(shared, c.port)
			t.Logf("%d nodes, %s %d: %v", nodes, c.kind, c.port, finish(t, l, p).Summary())
			v, err := w.Answers(c.proto)
			require.NoError(t, err)
			if wrong := len(v.Twice) + len(v.Mixed); v.Asked != 200 || v.Unanswered > 0 || double != (wrong >= 190) || !double && wrong > 0 {
				t.Errorf("%d nodes, %s %d: %d asked, %d unanswered, %d twice, %d mixed, %.300s",
					nodes, c.kind, c.port, v.Asked, v.Unanswered, len(v.Twice), len(v.Mixed), fmt.Sprint(v.Twice))
			}
		}
	}
}

// The capture shows which node answers ARP, and with which MAC.
func TestCaptureSeesARP(t *testing.T) {
	l := start(t, 2)
	w := watch(t, l)
	finish(t, l, plan(l, HTTP, 80))
	arps, err := w.ARPs()
	require.NoError(t, err)
	for _, a := range arps {
		if a.Reply && a.Sender == l.Nodes[0].Port.Addr && a.From.String() == l.Nodes[0].Port.MAC.String() &&
			a.SenderMAC.String() == l.Nodes[0].Port.MAC.String() {
			return
		}
	}
	t.Errorf("no reply of n1's in %+v", arps)
}
