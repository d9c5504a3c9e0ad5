package segment

import (
	"testing"

	"earshot/nft/spec"
)

// observationsFor lists what a node may report while beacons between it and another one are lost.
func observationsFor(name, other string) (all []observation) {
	for _, gateway := range []spec.GatewayState{spec.GatewayNone, spec.GatewayAnswers, spec.GatewaySilent} {
		for bits := range 16 {
			r := PathReport{Gateway: gateway, Clients: bits&1 != 0, CutOff: bits&2 != 0, Reaches: bits >> 2 & 1, Misses: []string{other}}
			if bits&8 != 0 {
				r.Hears, r.Misses = r.Misses, nil
			}
			all = append(all, observation{PathReport: r, name: name})
		}
	}
	return all
}

func TestExactlyOneOfTwoNodesYieldsU10(t *testing.T) {
	for _, entry := range []string{"a", "b", "c"} {
		for _, a := range observationsFor("a", "b") {
			for _, b := range observationsFor("b", "a") {
				first, second := judgeRelay(a, b, entry) != fine, judgeRelay(b, a, entry) != fine
				if lost := a.misses(b) || b.misses(a); first && second || (first || second) != lost {
					t.Fatalf("entry %s: a yields: %v, b yields: %v\n%+v\n%+v", entry, first, second, a, b)
				}
			}
		}
	}
}

func TestWhichNodeYieldsU10(t *testing.T) {
	for name, c := range map[string]struct {
		self, peer PathReport
		entry      string
		want       verdict
	}{
		"the last by name":            {entry: "c", want: noRelay},
		"the peer is the entry":       {entry: "a", want: noRelay},
		"the entry stays":             {entry: "b", want: fine},
		"a verdict stays":             {peer: PathReport{CutOff: true}, entry: "a", want: fine},
		"the majority has no clients": {self: PathReport{Reaches: 1}, peer: PathReport{Clients: true}, entry: "a", want: noRelay},
		"the gateway is being asked":  {peer: PathReport{Gateway: spec.GatewayPending}, entry: "a", want: fine},
	} {
		c.self.Misses = []string{"a"}
		if got := judgeRelay(observation{PathReport: c.self, name: "b"}, observation{PathReport: c.peer, name: "a"}, c.entry); got != c.want {
			t.Errorf("%s: verdict %d, want %d", name, got, c.want)
		}
	}
}
