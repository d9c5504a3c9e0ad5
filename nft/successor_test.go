package nft

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A successorFixture has a node whose rules keep packets.
type successorFixture struct {
	*planeFixture
	t     *testing.T
	plane *Plane
	queue Successor
	seen  *nfttest.Observer
	index uint64
	syns  int
}

func newSuccessorFixture(t *testing.T, syns int) *successorFixture {
	f := &successorFixture{planeFixture: newPlaneFixture(t), t: t, syns: syns}
	f.plane = f.planeFixture.plane()
	f.queue = f.plane.Successor()
	require.NoError(t, f.queue.Open(syns))
	t.Cleanup(f.queue.Close)
	f.Serve()
	f.seen = f.Observer()
	f.Keep(f.plane)
	return f
}

func (f *successorFixture) has(s spec.Service) {
	f.t.Helper()
	f.index++
	require.NoError(f.t, f.plane.Apply(spec.Ruleset{Index: f.index, QueuePackets: true, KeepSYNs: f.syns, Services: []spec.Service{s}}))
}

// kept sends a packet that must not pass, and returns what the rules have kept.
func (f *successorFixture) kept(p nfttest.Packet) (all []spec.KeptPacket) {
	f.t.Helper()
	require.Zero(f.t, f.seen.Passed(p), "%+v passes", p)
	require.NoError(f.t, f.queue.Read(func(k spec.KeptPacket) { all = append(all, k) }))
	return all
}

// passes reports whether a kept packet gets through when it is released.
func (f *successorFixture) passes(k spec.KeptPacket) bool {
	f.t.Helper()
	before, _ := f.seen.Counters()
	require.NoError(f.t, f.queue.Release([]uint32{k.ID}))
	after, _ := f.seen.Counters()
	return after > before
}

const successorBucket = 5

// next is Web with one bucket in a state, of which the node is the successor.
func next(v6 bool, state string) spec.Service {
	s := nfttest.InState(v6, state, successorBucket)
	s.Successor = hashmode.NewSet(successorBucket)
	return s
}

// Rule K2: which packets are kept, of those that the node must not answer.
func TestWhichPacketsAreKeptK2(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		const nothing = spec.KeptKind(255)
		client := func(b hashmode.Bucket) netip.AddrPort { return nfttest.ClientOf(v6, ownAll().Hash, b, 0) }
		from := client(successorBucket)
		withData, large := nfttest.TCPTo80(from, nfttest.SYN), nfttest.UDPTo(from, 80)
		withData.Payload, large.Payload, large.Fragments = []byte("GET /"), make([]byte, 2400), 1200
		for _, state := range []string{"foreign", "drain", "no lease"} {
			f := newSuccessorFixture(t, 2000)
			s := next(v6, state)
			if state == "no lease" {
				s = nfttest.InState(v6, "own", successorBucket)
			}
			for _, repeats := range []bool{false, true} {
				s.RepeatUDP = repeats
				if f.has(s); state != "no lease" {
					leaseLong(t, f.plane)
				}
				for name, c := range map[string]struct {
					packet nfttest.Packet
					want   spec.KeptKind
				}{
					"SYN":            {nfttest.TCPTo80(from, nfttest.SYN), spec.KeptSYN},
					"SYN with data":  {withData, spec.KeptFastOpen},
					"FIN":            {nfttest.TCPTo80(from, nfttest.FIN|nfttest.ACK), spec.KeptEnd},
					"RST":            {nfttest.TCPTo80(from, nfttest.RST), spec.KeptEnd},
					"ACK":            {nfttest.TCPTo80(from, nfttest.ACK), nothing},
					"SYN-ACK":        {nfttest.TCPTo80(from, nfttest.SYN|nfttest.ACK), nothing},
					"another bucket": {nfttest.TCPTo80(client(6), nfttest.SYN), nothing},
					"datagram":       {nfttest.UDPTo(from, 80), map[bool]spec.KeptKind{false: nothing, true: spec.KeptDatagram}[repeats]},
					"large datagram": {large, nothing},
				} {
					got := f.kept(c.packet)
					if c.want == nothing && len(got) == 0 {
						continue
					}
					if len(got) != 1 || got[0].Kind != c.want || got[0].Service != s.Name || got[0].Bucket != successorBucket || got[0].Flow != c.packet.Flow() {
						t.Errorf("%s, repeats %v: %s is kept as %+v", state, repeats, name, got)
					}
				}
			}
		}
	})
}

func TestANewOwnerHearsTheEndsOfDrainingConnectionsK2(t *testing.T) {
	t.Parallel()
	f := newSuccessorFixture(t, 2000)
	for _, state := range []string{"take", "inherit"} {
		s := nfttest.InState(false, state, successorBucket)
		f.has(s)
		leaseLong(t, f.plane)
		got := f.kept(nfttest.TCPTo80(nfttest.ClientOf(false, s.Hash, successorBucket, 0), nfttest.FIN|nfttest.ACK))
		if len(got) != 1 || got[0].Kind != spec.KeptEnd {
			t.Errorf("%s: a FIN is kept as %+v", state, got)
		}
	}
}

// Rule K4: whatever the agent releases, only a node that owns the bucket and has a lease answers.
func TestKeptPacketsMeetTheRulesAgainK4(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newSuccessorFixture(t, 2000)
		f.has(next(v6, "foreign"))
		leaseLong(t, f.plane)
		var all []spec.KeptPacket
		for i := range 5 {
			all = append(all, f.kept(nfttest.TCPTo80(nfttest.ClientOf(v6, ownAll().Hash, successorBucket, i), nfttest.SYN))...)
		}
		require.Len(t, all, 5, "kept")
		require.NoError(t, f.queue.DropUpTo(all[0].ID))
		assert.False(t, f.passes(all[1]), "a SYN passes in another node's bucket")
		f.has(next(v6, "own"))
		if f.passes(all[0]) || !f.passes(all[2]) {
			t.Error("in an own bucket, a SYN that was dropped passes, or one that was kept does not")
		}
		require.NoError(t, f.plane.EndLease())
		assert.False(t, f.passes(all[3]), "a SYN passes without a lease")
	})
}

// A flood of SYNs ends at the budget, and leaves room for the ends of connections.
func TestTheBudgetOfKeptSYNs(t *testing.T) {
	t.Parallel()
	const budget, flood = 10, 200
	f := newSuccessorFixture(t, budget)
	f.has(next(false, "foreign"))
	leaseLong(t, f.plane)
	from, began := nfttest.ClientOf(false, ownAll().Hash, successorBucket, 0), time.Now()
	for range flood {
		f.seen.Send(nfttest.TCPTo80(from, nfttest.SYN))
	}
	all := f.kept(nfttest.TCPTo80(from, nfttest.RST))
	if most := budget + int(budget*time.Since(began).Seconds()); len(all) < 2 || len(all) > most || all[len(all)-1].Kind != spec.KeptEnd {
		t.Errorf("%d packets of %d are kept, and at most %d may be: %+v", len(all), flood+1, most, all)
	}
}

// Rule K5: the client of a connection that this node lacks gets a reset. One that it has goes on.
func TestATickleEndsALostConnection(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		leased(t, p, 1, s)
		var listener net.Listener
		f.Node.Do(func() {
			var err error
			listener, err = net.Listen("tcp", ":80")
			require.NoError(t, err)
		})
		defer listener.Close()
		var tickles []spec.Tickle
		connect := func() (client, server net.Conn) {
			var err error
			f.Client.Do(func() {
				client, err = net.DialTimeout("tcp", netip.AddrPortFrom(s.Address, 80).String(), 10*time.Second)
			})
			require.NoError(t, err)
			server, err = listener.Accept()
			require.NoError(t, errors.Join(err, client.SetDeadline(time.Now().Add(10*time.Second))))
			t.Cleanup(func() { client.Close(); server.Close() })
			from := client.LocalAddr().(*net.TCPAddr).AddrPort()
			tickles = append(tickles, spec.Tickle{Flow: spec.Flow{Protocol: spec.TCP, Client: from, Server: netip.AddrPortFrom(s.Address, 80)}})
			return client, server
		}
		lost, gone := connect()
		// Without a lease, the server's reset does not leave.
		require.NoError(t, errors.Join(p.EndLease(), gone.(*net.TCPConn).SetLinger(0), gone.Close(), p.RemoveFlows([]spec.Flow{tickles[0].Flow})))
		leaseLong(t, p)
		living, server := connect()
		require.NoError(t, p.Successor().Tickle(tickles, map[netip.Addr]string{s.Address: s.Interface}))
		_, err := lost.Read(make([]byte, 1))
		assert.ErrorIs(t, err, syscall.ECONNRESET, "the lost connection")
		_, err = server.Write([]byte("x"))
		require.NoError(t, err)
		_, err = living.Read(make([]byte, 1))
		require.NoError(t, err)
	})
}

// The client has been told already, and its firewall drops the tickles. They come before and during its next handshake.
func TestATickleLeavesThePortUsableK5(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f, s := newSuccessorFixture(t, 2000), next(v6, "own")
		f.has(s)
		leaseLong(t, f.plane)
		_, err := f.Client.NFT("table inet strict {\nchain in {\ntype filter hook prerouting priority 0\ntcp sport 80 drop\n}\n}\n", "-f", "-")
		require.NoError(t, err)
		syn := nfttest.TCPTo80(nfttest.ClientOf(v6, s.Hash, successorBucket, 0), nfttest.SYN)
		tickles, interfaces := []spec.Tickle{{Flow: syn.Flow(), Drained: true}}, map[netip.Addr]string{s.Address: s.Interface}
		require.NoError(t, f.queue.Tickle(tickles, interfaces))
		f.seen.Passed(syn)
		require.NoError(t, f.queue.Tickle(tickles, interfaces))
		has, err := f.plane.HasFlows([]spec.Flow{syn.Flow()})
		require.NoError(t, err)
		assert.True(t, has[0], "conntrack lacks the new connection")
	})
}

// udp_timeout holds for the UDP flows of its service, can change, and goes away with it.
func TestAServiceHasItsOwnUDPTimeout(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		f.Serve()
		s := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		o := f.Observer()
		for i, seconds := range []uint32{9, 20, 0} {
			s.UDPTimeout = time.Duration(seconds) * time.Second
			leased(t, p, uint64(i+1), s)
			from := nfttest.ClientOf(v6, s.Hash, 3, i)
			o.Passed(nfttest.UDPTo(from, 80))
			if left := f.tracked(from).TimeOut; left > cmp.Or(seconds, 30) || left+8 < cmp.Or(seconds, 30) {
				t.Errorf("with udp_timeout %d s, a flow is forgotten after %d s", seconds, left)
			}
			p.Resync()
			if leased(t, p, uint64(i+1), s); p.Repairs() > 0 || strings.Contains(f.List(), "udp_9s") != (seconds == 9) {
				t.Errorf("%d repairs, and the rules are\n%s", p.Repairs(), f.List())
			}
		}
	})
}
