package nft

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// queuedKinds are packets that wait for a verdict: two of one flow, and one of another flow in the
// same bucket.
func queuedKinds(v6 bool, bucket hashmode.Bucket) map[string][3]nfttest.Packet {
	spec := ownAll().Hash
	a, b := nfttest.ClientOf(v6, spec, bucket, 0), otherHost(v6, bucket)
	again := nfttest.TCPTo80(a, nfttest.SYN)
	again.Payload = nil
	echo := func(from netip.AddrPort, id, seq uint16) nfttest.Packet {
		return nfttest.Echo(from, nfttest.ToShared(from, 0).Addr(), id, seq)
	}
	fragmented := func(from netip.AddrPort, id uint16) nfttest.Packet {
		p := nfttest.UDPTo(from, 80)
		p.Fragments, p.ID = 24, id
		return p
	}
	return map[string][3]nfttest.Packet{
		"TCP":       {nfttest.TCPTo80(a, nfttest.SYN), again, nfttest.TCPTo80(b, nfttest.SYN)},
		"UDP":       {nfttest.UDPTo(a, 80), nfttest.UDPTo(a, 80), nfttest.UDPTo(b, 80)},
		"echo":      {echo(a, 7, 1), echo(a, 7, 2), echo(a, 8, 1)},
		"ESP":       {nfttest.ESPTo(a), nfttest.ESPTo(a), nfttest.ESPTo(b)},
		"fragments": {fragmented(a, 77), fragmented(a, 78), fragmented(b, 79)},
	}
}

// otherHost is a client in the bucket with another address than the first one of nfttest.ClientOf.
func otherHost(v6 bool, bucket hashmode.Bucket) netip.AddrPort {
	first := nfttest.ClientOf(v6, ownAll().Hash, bucket, 0)
	for skip := 1; ; skip++ {
		if c := nfttest.ClientOf(v6, ownAll().Hash, bucket, skip); c.Addr() != first.Addr() {
			return c
		}
	}
}

// What each verdict does to the packet, to the next packet of its flow, and to another flow.
func TestVerdicts(t *testing.T) {
	t.Parallel()
	for _, mac := range []string{"multicast", "stealth"} {
		t.Run(mac, func(t *testing.T) {
			nfttest.EachIP(t, func(t *testing.T, v6 bool) {
				for name, three := range queuedKinds(v6, 5) {
					t.Run(name, func(t *testing.T) { verdicts(t, v6, mac == "stealth", three) })
				}
			})
		})
	}
}

func verdicts(t *testing.T, v6, stealth bool, three [3]nfttest.Packet) {
	s := nfttest.InState(v6, "take", 5)
	f := newPlaneFixture(t)
	if stealth {
		s, f.ClusterMAC = stealthy(s), spec.StealthMAC
	}
	f.Serve()
	p := f.plane()
	k := f.Keep(p)
	require.NoError(t, p.Apply(nfttest.WithQueue(1, s)))
	require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
	o := f.Observer()
	requireVerdict := func(what string, packet nfttest.Packet, want string) []spec.QueuedPacket {
		t.Helper()
		got, held := k.Send(o, packet)
		require.Equal(t, want, got, what)
		return held
	}
	tcp := three[0].Protocol == nfttest.TCP

	k.Decide(spec.Drop, requireVerdict("first", three[0], "hold")...)
	k.Decide(spec.PeerOwns, requireVerdict("after Drop", three[1], "hold")...)
	if tcp { // what opens a flow is of nobody yet
		k.Decide(spec.Drop, requireVerdict("SYN after PeerOwns", three[1], "hold")...)
		if n := f.remembered(v6); n > 0 {
			t.Fatalf("%d flows are remembered as a peer's", n)
		}
	} else {
		requireVerdict("after PeerOwns", three[1], "drop")
		k.Decide(spec.Drop, requireVerdict("another flow", three[2], "hold")...)
		require.NoError(t, p.ForgetPeerFlows())
		k.Decide(spec.Drop, requireVerdict("after ForgetPeerFlows", three[1], "hold")...)
	}
	if shared, _ := o.Counters(); shared != 0 {
		t.Fatalf("%d packets passed without a Pass", shared)
	}
	if known, err := p.HasFlows([]spec.Flow{three[0].Flow()}); err != nil || known[0] {
		t.Fatalf("a flow of dropped packets is known: %v, %v", known, err)
	}
	k.Decide(spec.Pass, requireVerdict("again", three[0], "hold")...)
	if shared, _ := o.Counters(); shared != 1 {
		t.Fatalf("%d packets passed, want 1", shared)
	}
	if known, err := p.HasFlows([]spec.Flow{three[0].Flow(), three[2].Flow()}); err != nil || !known[0] || known[1] {
		t.Fatalf("known are %v, %v", known, err)
	}
	if tcp { // it may be of a connection that others have by now
		k.Decide(spec.Drop, requireVerdict("SYN after Pass", three[1], "hold")...)
	} else {
		requireVerdict("after Pass", three[1], "pass")
	}
}

// remembered counts the flows of other nodes that the kernel has noted.
func (f *planeFixture) remembered(v6 bool) (n int) {
	set := map[bool]string{false: "theirs", true: "theirs6"}[v6]
	f.change(func(c *nftables.Conn) {
		elements, err := c.GetSetElements(&nftables.Set{Table: inet(), Name: set})
		require.NoError(f.T, err)
		n = len(elements)
	})
	return n
}

// A verdict may come after the bucket was given away, or after the lease. It opens no flow then.
func TestLatePass(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *Plane){
		"drain": func(t *testing.T, p *Plane) {
			require.NoError(t, p.Apply(nfttest.WithQueue(2, nfttest.InState(false, "drain", 5))))
		},
		"foreign": func(t *testing.T, p *Plane) {
			require.NoError(t, p.Apply(nfttest.WithQueue(2, nfttest.InState(false, "own", 6))))
		},
		"gone": func(t *testing.T, p *Plane) { require.NoError(t, p.Apply(nfttest.WithQueue(2))) },
		"another hash": func(t *testing.T, p *Plane) {
			s := nfttest.InState(false, "own", 5) // the same number, of other packets
			s.Hash.Seed++
			require.NoError(t, p.Apply(nfttest.WithQueue(2, s)))
		},
		"another service": func(t *testing.T, p *Plane) {
			s := nfttest.InState(false, "own", 5)
			s.Name = "a-" + s.Name
			require.NoError(t, p.Apply(nfttest.WithQueue(2, s)))
		},
		"expired": endLease,
		"twice":   func(t *testing.T, p *Plane) {},
	} {
		t.Run(name, func(t *testing.T) {
			f := newPlaneFixture(t)
			f.Serve()
			p := f.plane()
			k := f.Keep(p)
			leasedQueue(t, p, nfttest.InState(false, "take", 5))
			o := f.Observer()
			syn := nfttest.TCPTo80(nfttest.ClientOf(false, ownAll().Hash, 5, 0), nfttest.SYN)
			_, held := k.Send(o, syn)
			require.Len(t, held, 1, "not held")
			end(t, p)
			if name == "twice" {
				k.Decide(spec.Drop, held...)
			}
			k.Decide(spec.Pass, held...)
			if shared, _ := o.Counters(); shared != 0 {
				t.Error("the packet passed")
			}
			if known, err := p.HasFlows([]spec.Flow{syn.Flow()}); err != nil || known[0] {
				t.Errorf("known %v, %v", known, err)
			}
		})
	}
}

// Two datagrams of a new flow wait. The bucket closes after the first has passed. Only this node
// answers the second one, because it has the flow.
func TestALatePacketOfAKnownFlow(t *testing.T) {
	t.Parallel()
	for _, verdict := range []spec.Verdict{spec.Pass, spec.IfKnown} {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		k := f.Keep(p)
		leasedQueue(t, p, nfttest.InState(false, "take", 5))
		o := f.Observer()
		hold := func(client int) spec.QueuedPacket {
			t.Helper()
			_, held := k.Send(o, nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 5, client), 80))
			require.Len(t, held, 1, "not held")
			return held[0]
		}
		first, second, third, other := hold(0), hold(0), hold(0), hold(1)
		decide := func(what string, packet spec.QueuedPacket, verdict spec.Verdict, want uint64) {
			t.Helper()
			before, _ := o.Counters()
			k.Decide(verdict, packet)
			if now, _ := o.Counters(); now-before != want {
				t.Errorf("verdict %d, %s: %d packets passed, want %d", verdict, what, now-before, want)
			}
		}
		decide("the first", first, spec.Pass, 1)
		require.NoError(t, p.Apply(nfttest.WithQueue(2, nfttest.InState(false, "drain", 5))))
		decide("the second", second, verdict, 1)
		decide("another flow", other, verdict, 0)
		require.NoError(t, p.Apply(nfttest.WithQueue(3, nfttest.InState(false, "own", 6))))
		decide("after the drain", third, verdict, 0)
	}
}

// Packets stay in the queue while their bucket is taken over.
func TestPassAfterTake(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	f.Serve()
	p := f.plane()
	k := f.Keep(p)
	leasedQueue(t, p, nfttest.InState(false, "take", 5))
	o := f.Observer()
	for i, state := range []string{"inherit", "own"} {
		require.NoError(t, p.Apply(nfttest.WithQueue(uint64(2*i+2), nfttest.InState(false, "take", 5))))
		_, held := k.Send(o, nfttest.TCPTo80(nfttest.ClientOf(false, ownAll().Hash, 5, i), nfttest.SYN))
		require.NoError(t, p.Apply(nfttest.WithQueue(uint64(2*i+3), nfttest.InState(false, state, 5))))
		before, _ := o.Counters()
		k.Decide(spec.Pass, held...)
		if now, _ := o.Counters(); now != before+1 {
			t.Errorf("%s: not passed", state)
		}
	}
}
