package spec

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"earshot/hashmode"
)

// Large services get another hash one after another, small ones together.
func TestLargeServicesChangeTheirHashInSteps(t *testing.T) {
	ruleset := func(index uint64, services, buckets int, mode hashmode.Mode) Ruleset {
		rs := Ruleset{Index: index}
		for i := range services {
			rs.Services = append(rs.Services, Service{
				Name: fmt.Sprint("web", i), Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Interface: "eth1",
				MAC:  net.HardwareAddr{1, 0, 0x5e, 0, 2, byte(i)},
				Hash: hashmode.Spec{Mode: mode, Buckets: buckets, Seed: 1}, Own: hashmode.Range(0, hashmode.Bucket(buckets/3)),
			})
		}
		return rs
	}
	for _, c := range []struct{ services, buckets, steps int }{
		{services: 1, buckets: 1024, steps: 0},
		{services: 50, buckets: 1024, steps: 12},
		{services: 1, buckets: hashmode.MaxBuckets, steps: 0},
		{services: 5, buckets: hashmode.MaxBuckets, steps: 4},
		{services: 5, buckets: hashmode.MaxBuckets / 2, steps: 4},
		{services: 5, buckets: hashmode.MaxBuckets / 4, steps: 1},
	} {
		before, rs := ruleset(7, c.services, c.buckets, hashmode.SourceIP), ruleset(8, c.services, c.buckets, hashmode.SourceIPSourcePort)
		steps, former := rs.Steps(before), before
		if len(steps) != c.steps {
			t.Errorf("%d services of %d buckets change after %d steps, want %d", c.services, c.buckets, len(steps), c.steps)
		}
		most := (c.services + c.steps) / (c.steps + 1)
		for _, now := range append(steps, rs) {
			changed := 0
			for i, s := range now.Services {
				if s.Hash != before.Services[i].Hash {
					changed++
				}
			}
			if changed == 0 || changed > most+1 {
				t.Errorf("%d services of %d buckets: one step changes %d", c.services, c.buckets, changed)
			}
			before = now
		}
		for _, now := range steps {
			if now.Index != 7 || now.Check() != nil {
				t.Errorf("a step has map %d, and %v", now.Index, now.Check())
			}
		}
		fewer := ruleset(8, c.services, c.buckets, hashmode.SourceIP)
		for i := range fewer.Services {
			fewer.Services[i].Hash.Buckets--
			fewer.Services[i].Draining = hashmode.Range(hashmode.Bucket(c.buckets/3+1), hashmode.Bucket(c.buckets-2))
		}
		each, most := former.Services[0].elements()+fewer.Services[0].elements(), MostRehashed
		if each > most {
			most = mostFilled
		}
		together := max(most/each, 1)
		if n, want := len(fewer.Steps(former)), (c.services-1)/together; n != want {
			t.Errorf("%d services of %d buckets get fewer of them after %d steps, want %d", c.services, c.buckets, n, want)
		}
		if steps := rs.Steps(rs); len(steps) > 0 {
			t.Errorf("%d steps without a change", len(steps))
		}
	}
}

// A step that has more elements than one transaction takes would make the clients of its services wait.
func TestASuccessorsBucketsMakeNoStepTooLarge(t *testing.T) {
	var before, rs Ruleset
	for i := range 9 {
		s := Service{
			Name: fmt.Sprint("web", i), Address: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Interface: "eth1",
			MAC: net.HardwareAddr{1, 0, 0x5e, 0, 2, byte(i)}, Hash: hashmode.Spec{Mode: hashmode.SourceIP, Buckets: 1024, Seed: 1},
			Own: hashmode.Range(0, 340), Successor: hashmode.Range(341, 681),
		}
		before.Services = append(before.Services, s)
		s.Hash.Mode, s.Successor = hashmode.SourceIPSourcePort, hashmode.Set{}
		s.Own, s.TakingOver, s.Draining = hashmode.Set{}, s.Own, hashmode.Range(341, 1023)
		rs.Services = append(rs.Services, s)
	}
	rehashes := 0
	for _, now := range append(rs.Steps(before), rs) {
		elements := 0
		for i, s := range now.Services {
			if b := before.Services[i]; s.Hash != b.Hash {
				for _, v := range []Service{b, s} {
					elements += v.Own.Len() + 2*v.Concerned().Len() + v.Successor.Len()
				}
			}
		}
		if elements > MostRehashed {
			t.Errorf("a step has %d elements", elements)
		}
		before, rehashes = now, rehashes+min(elements, 1)
	}
	if rehashes != 3 {
		t.Errorf("the rules are rewritten %d times, and 3 times without a successor", rehashes)
	}
}
