package conntrack

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/nfttest"
)

func TestMain(m *testing.M) { os.Exit(nfttest.Main(m)) }

// A tableFixture is a node that tracks flows, with its conntrack table.
type tableFixture struct {
	*nfttest.Testbed
	table *Table
}

func newTableFixture(t testing.TB) tableFixture {
	f := tableFixture{Testbed: nfttest.NewTestbed(t)}
	ns := f.Node.Conn()
	f.Node.Do(func() {
		// The kernel tracks flows only in namespaces that have a rule about them.
		c, err := nftables.New()
		require.NoError(t, err)
		table := c.AddTable(&nftables.Table{Name: "track", Family: nftables.TableFamilyINet})
		chain := c.AddChain(&nftables.Chain{
			Name: "track", Table: table, Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityFilter,
		})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{&expr.Ct{Key: expr.CtKeySTATE, Register: 1}}})
		require.NoError(t, c.Flush())
		require.NoError(t, os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_timestamp", []byte("1"), 0))
		links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		require.NoError(t, err)
		t.Cleanup(links.Close)
		f.table = New(ns, links)
		t.Cleanup(f.table.Close)
	})
	f.Serve()
	return f
}

// connect opens a connection to port 80 of the node.
func (f tableFixture) connect(v6 bool) (c *net.TCPConn) {
	f.Client.Do(func() {
		d, err := net.DialTimeout("tcp", netip.AddrPortFrom(nfttest.NodeAddr(v6), 80).String(), 5*time.Second)
		require.NoError(f.T, err)
		c = d.(*net.TCPConn)
	})
	f.T.Cleanup(func() { c.Close() })
	return c
}

// entries lists conntrack by this package.
func (f tableFixture) entries() (all []entry, bodies [][]byte) {
	f.T.Helper()
	require.NoError(f.T, f.table.list(func(e entry, body []byte) {
		all, bodies = append(all, e), append(bodies, slices.Clone(body))
	}))
	return all, bodies
}

// texts are the entries in order, without the time that each has left. left is the sum of these times.
func texts(all []entry) (list []string, left time.Duration) {
	for _, e := range all {
		left += e.left
		e.left, e.status = 0, 0 // the other library does not read the status
		list = append(list, fmt.Sprint(e))
	}
	slices.Sort(list)
	return list, left
}

// listed lists conntrack by another library.
func (f tableFixture) listed() ([]string, time.Duration) {
	f.T.Helper()
	var all []entry
	tell := func(t netlink.IPTuple) tuple {
		source, _ := netip.AddrFromSlice(t.SrcIP)
		dest, _ := netip.AddrFromSlice(t.DstIP)
		return tuple{client: netip.AddrPortFrom(source.Unmap(), t.SrcPort), server: netip.AddrPortFrom(dest.Unmap(), t.DstPort)}
	}
	f.Node.Do(func() {
		for _, family := range []netlink.InetFamily{netlink.FAMILY_V4, netlink.FAMILY_V6} {
			flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, family)
			require.NoError(f.T, err)
			for _, f := range flows {
				e := entry{protocol: f.Forward.Protocol, original: tell(f.Forward), reply: tell(f.Reverse), left: time.Duration(f.TimeOut) * time.Second}
				if info, ok := f.ProtoInfo.(*netlink.ProtoInfoTCP); ok {
					e.state = info.State
				}
				if f.TimeStart != 0 {
					e.began = time.Unix(0, int64(f.TimeStart))
				}
				all = append(all, e)
			}
		}
	})
	return texts(all)
}

// The list of conntrack is the same as that of another library, for both IP versions and for flows
// with and without ports, open and closed.
func TestList(t *testing.T) {
	f := newTableFixture(t)
	before := time.Now()
	send := f.Sender()
	for _, v6 := range []bool{false, true} {
		for i := range 3 {
			if c := f.connect(v6); i == 0 {
				require.NoError(t, c.SetLinger(0)) // Close resets it
				require.NoError(t, c.Close())
			}
		}
		for i := range uint16(100) {
			from := netip.AddrPortFrom(nfttest.ClientAddr(v6), 3000+i)
			send(nfttest.Packet{From: from, To: netip.AddrPortFrom(nfttest.NodeAddr(v6), 80), Protocol: nfttest.UDP, Payload: make([]byte, 64)})
			if !v6 {
				send(nfttest.Echo(from, nfttest.NodeAddr(v6), i, 1))
			}
		}
	}
	var all []entry
	nfttest.Eventually(t, "the same list twice", func() bool {
		want, most := f.listed()
		all, _ = f.entries()
		_, least := f.listed() // the time goes on
		got, left := texts(all)
		return len(got) >= 306 && slices.Equal(got, want) && least <= left && left <= most
	})
	protocols, states := map[uint8]int{}, map[byte]int{}
	for _, e := range all {
		protocols[e.protocol]++
		states[e.state]++
		if e.began.Before(before.Add(-time.Second)) || e.began.After(time.Now().Add(time.Second)) {
			t.Errorf("%v began at %v", e, e.began)
		}
	}
	if protocols[nfttest.TCP] != 6 || protocols[nfttest.UDP] < 200 || protocols[nfttest.ICMP] < 100 || states[stateEstablished] != 4 || states[stateClose] != 2 {
		t.Errorf("protocols %v, states %v", protocols, states)
	}
}

// Messages that are cut off or damaged do no harm.
func TestDamagedMessages(t *testing.T) {
	f := newTableFixture(t)
	f.connect(false)
	_, bodies := f.entries()
	whole := bodies[0]
	for n := range whole {
		readEntry(whole[:n])
		appendDelete(nil, 0, slices.Concat(whole[:n], make([]byte, max(0, conn.NetfilterHeader-n))))
		for _, bit := range []byte{1, 2, 4, 0x80, 0xff} {
			damaged := slices.Clone(whole)
			damaged[n] ^= bit
			readEntry(damaged)
			appendDelete(nil, 0, damaged)
		}
	}
}
