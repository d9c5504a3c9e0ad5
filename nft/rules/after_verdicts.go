package rules

import (
	"github.com/google/nftables"

	"earshot/nft/spec"
)

// Two optional chains follow the verdicts, so they see only packets that were let in or queued. The first counts new
// flows. The second rejects new flows while no node can serve the service. Each has a set of the buckets in which flows
// may begin on this node.

// Priorities of the chains. The verdicts have -150 (mangle). Other programs' DNAT has -100 (dstnat), and may lead to
// the servers.
const (
	countPriority  nftables.ChainPriority = -145
	rejectPriority nftables.ChainPriority = -140
)

// counting returns the set and the chain that count new flows of a service, if it wants that.
// conntrack gives no state to packets that are invalid or not tracked: they begin no flow.
func counting(s spec.Service) (buckets set, ch chain, wanted bool) {
	v6 := s.Address.Is6()
	buckets = bucketSet(setNew(s.Name), s, "counts the flows that begin")
	buckets.counter = true // each look-up counts
	return buckets, chain{name: chainCount(s.Name), rules: []rule{
		when(ctStateNew(), isIP(inet, v6), bucketHash(s.Hash, source(), v6), inSet(setNew(s.Name)), accept()).because("counted in the set"),
	}}, s.CountNew
}

// rejecting returns the set and the chain that reject new flows of a service, if it may need that.
// The kernel itself resets segments of no connection. A segment that conntrack calls invalid may
// belong to a living one.
func rejecting(s spec.Service) (buckets set, ch chain, wanted bool) {
	v6 := s.Address.Is6()
	buckets = bucketSet(setRefuse(s.Name), s, "nobody can serve it: what opens a flow is refused")
	return buckets, chain{name: chainRefuse(s.Name), rules: []rule{
		when(ctStatusConfirmed(), accept()),
		when(isIP(inet, v6), bucketHash(s.Hash, source(), v6), notInSet(setRefuse(s.Name)), accept()),
		when(isTCP(), ctStateNew(), bareSYN(), counter(), rejectReset()).because("nobody can serve it"),
		when(notTCP(), ctStateNew(), counter(), rejectUnreachable()).because("nobody can serve it"),
	}}, s.MayRefuse
}

// addAfterVerdicts adds a chain behind the verdicts, if a service wants it. The rule pass accepts the packets that the
// chain leaves alone. The function of returns each service's set and chain.
func (t *table) addAfterVerdicts(name string, priority nftables.ChainPriority, pass rule, all []spec.Address, of func(spec.Service) (set, chain, bool)) {
	rules := []rule{pass}
	for _, a := range all {
		for _, s := range a.Services {
			buckets, ch, wanted := of(s)
			if !wanted {
				continue
			}
			t.sets = append(t.sets, buckets)
			t.chains = append(t.chains, ch)
			for _, port := range dest().has(s) {
				rules = append(rules, when(isIP(inet, a.Addr.Is6()), dest().is(a.Addr), port, goTo(ch.name)))
			}
		}
	}
	if len(rules) > 1 {
		t.chains = append(t.chains, chain{name: name, rules: rules,
			hook: &hook{name: "prerouting", num: *nftables.ChainHookPrerouting, priority: priority}})
	}
}
