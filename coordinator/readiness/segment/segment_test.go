package segment

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"earshot/coordinator/protocol/beacon"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestARecordedBeaconProvesNothing(t *testing.T) {
	p, start := &path{heard: map[string]lastHeard{}}, time.Unix(1000, 0)
	p.hear(start, "n2", beacon.Beacon{Process: 2, Number: 5}, paceOf(0))
	for _, old := range []beacon.Mark{{Process: 2, Number: 5}, {Process: 2, Number: 4}, {Process: 1, Number: 99}} {
		if p.hear(start.Add(time.Second), "n2", beacon.Beacon{Mark: old}, paceOf(0)); !p.heard["n2"].at.Equal(start) {
			t.Errorf("%v counts after {2 5}", old)
		}
	}
}

// Whatever two nodes have seen, at most one of them yields to the other.
func TestTwoNodesNeverYieldToEachOtherN2N3(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"a", "b", "c", "d"}[:rapid.IntRange(2, 4).Draw(t, "nodes")]
		now := time.Unix(1000, 0)
		var all []observation
		for _, name := range names {
			r := PathReport{Gateway: spec.GatewayState(rapid.IntRange(0, 3).Draw(t, "gateway"))}
			for _, other := range names {
				switch link := rapid.IntRange(0, 2).Draw(t, "link"); {
				case other == name:
				case link == 0:
					r.Hears = append(r.Hears, other)
				case link == 1:
					r.Misses = append(r.Misses, other)
				}
			}
			r.Quiet = time.Duration(rapid.IntRange(0, 3).Draw(t, "quiet")) * time.Second
			if r.Clients = rapid.Bool().Draw(t, "clients"); r.Clients {
				r.Traffic = r.Quiet + time.Second/2
			}
			all = append(all, observationOf(name, r, now, now))
		}
		a, b := all[0], all[1]
		first, second := judge(a, b, all[1:]), judge(b, a, append([]observation{a}, all[2:]...))
		if first != fine && second != fine {
			t.Fatalf("verdicts %d and %d on %+v", first, second, all)
		}
	})
}

func TestEveryServiceHasOneTarget(t *testing.T) {
	st := cluster.NewState()
	var addresses []spec.Address
	for i := range 30 {
		name, ifname := fmt.Sprint("s", i), fmt.Sprint("eth", i/20)
		st.Services[name] = cluster.Service{Interface: ifname}
		addresses = append(addresses, spec.Address{
			Addr: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Interface: "this node's own name",
			MAC: net.HardwareAddr{1, 0, 0x5e, 0, 2, byte(i)}, Services: []spec.Service{{Name: name}},
		})
	}
	for nodes, want := range map[int][]int{3: {13, 1, 1, 1, 1, 1, 1, 1, 10}, 64: {20, 10}} {
		clear(st.Nodes)
		for i := range nodes {
			st.Nodes[fmt.Sprint("n", i)] = cluster.Node{}
		}
		var got []int
		for _, target := range targetsOf(st, addresses) {
			got = append(got, len(target.services))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%d nodes: targets with %v services, want %v", nodes, got, want)
		}
	}
}
