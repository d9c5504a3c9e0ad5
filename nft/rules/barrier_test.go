package rules

import (
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/conntrack"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// After a bucket was given away and the barrier returned, the node gets no new flows there: packets
// that were in the kernel before are known by then.
func TestBarrier(t *testing.T) {
	for name, barrier := range map[string]func(*Tables) error{"membarrier": (*Tables).Barrier, "slow": (*Tables).slowBarrier} {
		t.Run(name, func(t *testing.T) { barrierHolds(t, barrier) })
	}
}

// Membarrier does not wait on a kernel with one processor.
func TestOneProcessor(t *testing.T) {
	file := filepath.Join(t.TempDir(), "online")
	assert.True(t, oneProcessor(file), "without the kernel's list, membarrier is trusted")
	for online, one := range map[string]bool{"0\n": true, "0-1\n": false, "0,2\n": false} {
		require.NoError(t, os.WriteFile(file, []byte(online), 0o600))
		if oneProcessor(file) != one {
			t.Errorf("online %q: one processor is %v", online, !one)
		}
	}
	if runtime.NumCPU() > 1 && oneProcessor(processorsOnline) {
		t.Error("this kernel has several processors")
	}
}

func barrierHolds(t *testing.T, barrier func(*Tables) error) {
	const rounds, perRound, senders, last = 24, 4000, 2, 16
	w := nfttest.NewTestbed(t)
	delay(w)
	w.Share()
	tables, flowsOf := open(w), flowTable(w)
	s := ownAll()
	s.Own, s.Hash.Buckets = hashmode.Range(0, 1023), 1024
	write(t, tables, nfttest.WithQueue(1, s))
	require.NoError(t, tables.Lease(time.Now().Add(time.Hour)))
	clients := clientsByBucket(s.Hash, 1024/rounds, rounds, perRound*senders)
	conns := []*packet.Conn{}
	for range senders {
		conn, _ := w.Raw()
		conns = append(conns, conn)
	}
	var round atomic.Int32
	var sent [senders][rounds]atomic.Int32
	var sending sync.WaitGroup
	for i, conn := range conns {
		sending.Go(func() {
			mac := w.ClusterMAC(nfttest.SharedIP(false))
			for {
				r := round.Load()
				if r == rounds {
					return
				}
				n := sent[i][r].Load()
				client := clients[r][i*perRound+int(n)%perRound]
				if _, err := conn.WriteTo(nfttest.UDPTo(client, 80).Frames(w.ClientMAC, mac)[0], &packet.Addr{HardwareAddr: mac}); err != nil {
					t.Error(err)
					return
				}
				sent[i][r].Add(1)
			}
		})
	}
	var denied []spec.Flow
	for r := range rounds {
		nfttest.Eventually(t, "packets of the round", func() bool { return sent[0][r].Load() > last && sent[1][r].Load() > last })
		given := hashmode.Range(0, hashmode.Bucket((r+1)*(1024/rounds)-1))
		s.Own, s.Draining = hashmode.Range(0, 1023).Minus(given), given
		require.NoError(t, tables.Update(nfttest.WithQueue(uint64(r+2), s)))
		require.NoError(t, barrier(tables))
		var flows []spec.Flow
		for i := range senders {
			n := int(sent[i][r].Load())
			for k := n - last; k < n+last; k++ {
				flows = append(flows, nfttest.UDPTo(clients[r][i*perRound+k%perRound], 80).Flow())
			}
		}
		known, err := flowsOf.Has(flows)
		require.NoError(t, err)
		for i, yes := range known {
			if !yes {
				denied = append(denied, flows[i])
			}
		}
		round.Store(int32(r + 1))
	}
	sending.Wait()
	known, err := flowsOf.Has(denied)
	require.NoError(t, err)
	late := 0
	for _, yes := range known {
		if yes {
			late++
		}
	}
	t.Logf("%d flows denied", len(denied))
	if late > 0 || len(denied) == 0 {
		t.Errorf("of %d flows that the node had not, %d have come after all", len(denied), late)
	}
}

// delay makes the way of a packet long between our rules and the moment when conntrack knows its
// flow. Otherwise it takes a microsecond.
func delay(w *nfttest.Testbed) {
	table := &nftables.Table{Name: "delay", Family: nftables.TableFamilyINet}
	first := nftables.ChainPriority(-500)
	input := &nftables.Chain{Name: "input", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: &first}
	slow := append(nfttest.CountTo(nfttest.SharedIP(false)), nfttest.Load(expr.PayloadBaseNetworkHeader, 12, 8),
		&expr.Hash{SourceRegister: 1, DestRegister: 1, Length: 8, Modulus: 16, Seed: 1, Type: expr.HashTypeJenkins})
	w.Node.Do(func() {
		c, err := nftables.New()
		require.NoError(w.T, err)
		c.AddTable(table)
		c.AddChain(input)
		for range 150 {
			for range 100 { // more do not fit into a message
				c.AddRule(&nftables.Rule{Table: table, Chain: input, Exprs: slow})
			}
			require.NoError(w.T, c.Flush())
		}
	})
}

// clientsByBucket finds clients for groups of buckets.
func clientsByBucket(spec hashmode.Spec, perGroup, groups, each int) [][]netip.AddrPort {
	clients, missing := make([][]netip.AddrPort, groups), groups
	for i := uint32(1); missing > 0; i++ {
		for port := uint16(1024); port < 60000; port++ {
			client := netip.AddrPortFrom(nfttest.Remote(false, i), port)
			g := int(spec.Bucket(client, 80)) / perGroup
			if g < groups && len(clients[g]) < each {
				if clients[g] = append(clients[g], client); len(clients[g]) == each {
					missing--
				}
			}
		}
	}
	return clients
}

// flowTable returns the flows of the node.
func flowTable(w *nfttest.Testbed) (flows *conntrack.Table) {
	w.Node.Do(func() {
		ns, err := conn.CurrentNamespace()
		require.NoError(w.T, err)
		links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		require.NoError(w.T, err)
		flows = conntrack.New(ns, links)
		w.T.Cleanup(func() { flows.Close(); links.Close(); ns.Close() })
	})
	return flows
}
