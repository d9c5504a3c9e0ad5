package nft

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// flows sends a packet from each of n clients, and returns their flows when conntrack has them all.
func (f *planeFixture) flows(p *Plane, v6 bool, n int) []spec.Flow {
	f.T.Helper()
	send := f.Sender()
	var flows []spec.Flow
	for i := range n {
		from := netip.AddrPortFrom(nfttest.Remote(v6, uint32(1+i%1000)), uint16(2000+i/1000))
		send(nfttest.UDPTo(from, 80))
		flows = append(flows, nfttest.UDPTo(from, 80).Flow())
	}
	nfttest.Eventually(f.T, "flows", func() bool {
		known, err := p.HasFlows(flows)
		require.NoError(f.T, err)
		return !hasFalse(known)
	})
	return flows
}

func hasFalse(all []bool) bool {
	for _, b := range all {
		if !b {
			return true
		}
	}
	return false
}

// HasFlows tells thousands of flows from as many that do not exist.
func TestHasFlows(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		have := f.flows(p, v6, 3000)
		var asked []spec.Flow
		var want []bool
		for i, f := range have {
			other := f
			switch i % 4 {
			case 0:
				other.Client = netip.AddrPortFrom(f.Client.Addr(), f.Client.Port()+1000)
			case 1:
				other.Protocol = spec.TCP
			case 2:
				other.Client = netip.AddrPortFrom(nfttest.Remote(v6, uint32(5000+i)), f.Client.Port())
			case 3:
				other.Server = netip.AddrPortFrom(f.Server.Addr(), 81)
			}
			asked, want = append(asked, f, other), append(want, true, false)
		}
		known, err := p.HasFlows(asked)
		require.NoError(t, err)
		if len(known) != len(want) {
			t.Fatalf("%d answers to %d questions", len(known), len(want))
		}
		for i := range want {
			if known[i] != want[i] {
				t.Fatalf("%+v: known is %v", asked[i], known[i])
			}
		}
	})
}

// A TCP connection is known from its SYN until some time after its end, because another node may
// have its SYN in the queue. A refused connection is never known.
func TestHasTCPFlows(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
		o := f.Observer()
		known := func(f spec.Flow) bool {
			t.Helper()
			k, err := p.HasFlows([]spec.Flow{f})
			require.NoError(t, err)
			return k[0]
		}
		client := nfttest.ClientOf(v6, ownAll().Hash, 3, 0)
		flow := nfttest.TCPTo80(client, nfttest.SYN).Flow()
		require.False(t, known(flow), "known before it began")
		data := f.Handshake(o, client)
		require.True(t, known(flow), "not known")
		reset := data
		reset.Flags, reset.Payload = nfttest.RST, nil
		if o.Passed(reset) != 1 || !known(flow) {
			t.Fatal("not known when it has just been reset")
		}
		refused := nfttest.TCPTo80(nfttest.ClientOf(v6, ownAll().Hash, 3, 1), nfttest.SYN)
		refused.To = nfttest.ToShared(refused.From, 81) // where nobody listens
		if o.Passed(refused) != 1 || known(refused.Flow()) {
			t.Fatal("known when it was refused")
		}
		nfttest.Eventually(t, "reset for long", func() bool { return !known(flow) })
	})
}

// Packets of foreign buckets make no entries in conntrack.
func TestForeignFramesLeaveConntrackAlone(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		f.Serve()
		p := f.plane()
		s := nfttest.Web(v6, hashmode.Range(0, 0), hashmode.Set{}, hashmode.Set{})
		leasedQueue(t, p, s)
		o := f.Observer()
		o.Passed(nfttest.UDPTo(nfttest.ClientOf(v6, ownAll().Hash, 0, 0), 80)) // and the marker's flow
		before, err := p.Conntrack()
		require.NoError(t, err)
		if before.Count == 0 || before.Max < before.Count || before.NearlyFull() {
			t.Fatalf("conntrack: %+v", before)
		}
		send := f.Sender()
		for i := range 2000 {
			from := netip.AddrPortFrom(nfttest.Remote(v6, uint32(1+i)), 3000)
			fragments := nfttest.UDPTo(from, 80)
			fragments.Fragments, fragments.ID = 24, uint16(i)
			for _, packet := range []nfttest.Packet{nfttest.TCPTo80(from, nfttest.SYN), nfttest.UDPTo(from, 80), nfttest.Echo(from, nfttest.ToShared(from, 0).Addr(), 7, 1), fragments} {
				_, spec := (spec.Address{Services: []spec.Service{nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})}}).Decider(packet.Protocol, packet.To.Port())
				if spec.Bucket(packet.From, packet.To.Port()) != 0 {
					send(packet)
				}
			}
		}
		o.Passed(nfttest.UDPTo(nfttest.ClientOf(v6, ownAll().Hash, 0, 0), 80))
		flows, err := p.Flows([]spec.Service{s})
		require.NoError(t, err)
		if got, want := fmt.Sprint(flows[s.Name]), fmt.Sprint(map[hashmode.Bucket]spec.FlowCount{0: {Other: 1}}); got != want {
			t.Errorf("flows to the service: %s, want %s", got, want)
		}
		after, err := p.Conntrack()
		require.NoError(t, err)
		// The node itself may have sent a membership report or the like.
		if after.Count > before.Count+5 {
			t.Errorf("conntrack went from %d to %d entries", before.Count, after.Count)
		}
	})
}

func BenchmarkHasFlows(b *testing.B) {
	for _, n := range []int{1, 100, 5000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			f := newPlaneFixture(b)
			p := f.plane()
			require.NoError(b, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
			leaseLong(b, p)
			flows := f.flows(p, false, n)
			for b.Loop() {
				_, err := p.HasFlows(flows)
				require.NoError(b, err)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/flow")
		})
	}
}

// Most entries of conntrack have ended, or belong to other services.
func BenchmarkFlows(b *testing.B) {
	for _, n := range []int{100, 20_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			f := newPlaneFixture(b)
			p := f.plane()
			require.NoError(b, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
			leaseLong(b, p)
			f.flows(p, false, n)
			for b.Loop() {
				_, err := p.Flows([]spec.Service{ownAll()})
				require.NoError(b, err)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(n), "ns/flow")
		})
	}
}
