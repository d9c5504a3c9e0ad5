package rules

import (
	"slices"
	"strings"
	"testing"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// These tests have the cases that no golden file shows.

func addressOf(t *testing.T, s spec.Service) spec.Address {
	all, err := spec.Addresses([]spec.Service{s})
	nfttest.Must(t, err)
	return all[0]
}

func mention(rules []rule, text string) bool {
	return slices.ContainsFunc(rules, func(r rule) bool { return strings.Contains(r.text(), text) })
}

func TestAnActiveNodeKeepsItsOwnMACO3(t *testing.T) {
	s := examples()["single"].Services[0]
	s.Relay.Unicast = false
	rules := arpTable([]spec.Address{addressOf(t, s)}, environment{cannotWrite: true}).chains[0].rules
	expect(t, "drops the kernel's announcements", mention(rules, isARPRequest().text), true)
	answers := outputChains(addressOf(t, s), environment{cannotWrite: true}, true)[0].rules
	expect(t, "writes into ARP", mention(rules, " set "), false)
	expect(t, "writes into a SYN-ACK", mention(answers, chainNoMPTCP), false)
}

func TestUDPLeavesWithoutALeaseOnlyWithAGraceI1(t *testing.T) {
	for _, grace := range []bool{false, true} {
		s := ownAll()
		s.Grace, s.RepeatUDP = grace, true
		rules := leavingChain(inet, addressOf(t, s)).rules
		expect(t, "an exception for UDP", mention(rules, l4protocol().is(spec.UDP).text), grace)
	}
}

func TestBucketsWithoutAStateOnlyDrainI1(t *testing.T) {
	s := ownAll()
	env := environment{filling: map[string]bool{s.Name: true}}
	expect(t, "early drops", len(foreignRules(addressOf(t, s), env)), 0)
	expect(t, "drains", mention(byState(s, env, s.Hash, source()), goTo(chainDrain).text), true)
}

func TestTheRulesNeedNoOptionalFeatureI1(t *testing.T) {
	shared, single := addressOf(t, ownAll()), addressOf(t, examples()["single"].Services[0])
	expect(t, "chains of a lease that no packet renews", len(withLease(table{family: inet}, nil).chains), 1)
	expect(t, "lengths below the shortest", len(renewalLengths(shortestLease)), 0)
	expect(t, "timeouts", mention(ownRules(shared, environment{}), setEndedTimeouts().text), false)
	for _, c := range slices.Concat(outputChains(shared, environment{}, true), outputChains(single, environment{}, true)) {
		expect(t, "samples in "+c.name, mention(c.rules, refusalRules(false)[0].text()), false)
	}
}

func TestContentsFillOnlyTheSetsThatAServiceUsesI1(t *testing.T) {
	s := ownAll()
	refused := setID{family: inet, name: setRefuse(s.Name)}
	for id := range contentsOf(spec.Ruleset{Services: []spec.Service{s}}, nil).buckets {
		expect(t, id.name+" is unused", id == refused || id.name == setSuccessor(s.Name), false)
	}
	s.MayRefuse = true
	expect(t, "refused buckets", contentsOf(spec.Ruleset{Services: []spec.Service{s}}, nil).buckets[refused].Len(), 0)
}

func TestTheBucketIsLookedUpBeforeTheLeaseP21(t *testing.T) {
	s := ownAll()
	tables, err := render(spec.Ruleset{Services: []spec.Service{s}}, environment{})
	nfttest.Must(t, err)
	firstRule := func(in table, name string) string {
		i := slices.IndexFunc(in.chains, func(c chain) bool { return c.name == name })
		return in.chains[i].rules[0].text()
	}

	ingress := firstRule(tables[0], chainInterface(s.Interface))
	expect(t, "the first rule for frames drops foreign buckets", strings.Contains(ingress, notInSet(setHeard(s.Name)).text), true)
	expect(t, "that rule looks up the lease", strings.Contains(ingress, setLease), false)

	beforeLease, _, needsLease := strings.Cut(firstRule(tables[1], chainPrerouting), protocolIn(setLease).text)
	expect(t, "the first rule for packets looks up the lease", needsLease, true)
	expect(t, "that rule looks up the bucket first", strings.Contains(beforeLease, inSet(setOwn(s.Name)).text), true)
}
