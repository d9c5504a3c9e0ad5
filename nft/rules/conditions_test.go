package rules

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/spec"
)

// These tests have the cases that no golden file shows.

func addressOf(t *testing.T, s spec.Service) spec.Address {
	all, err := spec.Addresses([]spec.Service{s})
	require.NoError(t, err)
	return all[0]
}

func mention(rules []rule, text string) bool {
	return slices.ContainsFunc(rules, func(r rule) bool { return strings.Contains(r.text(), text) })
}

func TestAnActiveNodeKeepsItsOwnMACO3(t *testing.T) {
	s := examples()["single"].Services[0]
	s.Relay.Unicast = false
	rules := arpTable([]spec.Address{addressOf(t, s)}, environment{cannotWrite: true}).chains[0].rules
	assert.True(t, mention(rules, isARPRequest().text), "drops the kernel's announcements")
	answers := outputChains(addressOf(t, s), environment{cannotWrite: true}, true)[0].rules
	assert.False(t, mention(rules, " set "), "writes into ARP")
	assert.False(t, mention(answers, chainNoMPTCP), "writes into a SYN-ACK")
}

func TestUDPLeavesWithoutALeaseOnlyWithAGraceI1(t *testing.T) {
	for _, grace := range []bool{false, true} {
		s := ownAll()
		s.Grace, s.RepeatUDP = grace, true
		rules := leavingChain(inet, addressOf(t, s)).rules
		assert.Equal(t, grace, mention(rules, l4protocol().is(spec.UDP).text), "an exception for UDP")
	}
}

func TestBucketsWithoutAStateOnlyDrainI1(t *testing.T) {
	s := ownAll()
	env := environment{filling: map[string]bool{s.Name: true}}
	assert.Equal(t, 0, len(foreignRules(addressOf(t, s), env)), "early drops")
	assert.True(t, mention(byState(s, env, s.Hash, source()), goTo(chainDrain).text), "drains")
}

func TestTheRulesNeedNoOptionalFeatureI1(t *testing.T) {
	shared, single := addressOf(t, ownAll()), addressOf(t, examples()["single"].Services[0])
	assert.Equal(t, 1, len(withLease(table{family: inet}, nil).chains), "chains of a lease that no packet renews")
	assert.Equal(t, 0, len(renewalLengths(shortestLease)), "lengths below the shortest")
	assert.False(t, mention(ownRules(shared, environment{}), setEndedTimeouts().text), "timeouts")
	for _, c := range slices.Concat(outputChains(shared, environment{}, true), outputChains(single, environment{}, true)) {
		assert.False(t, mention(c.rules, refusalRules(false)[0].text()), "samples in "+c.name)
	}
}

func TestContentsFillOnlyTheSetsThatAServiceUsesI1(t *testing.T) {
	s := ownAll()
	refused := setID{family: inet, name: setRefuse(s.Name)}
	for id := range contentsOf(spec.Ruleset{Services: []spec.Service{s}}, nil).buckets {
		assert.False(t, id == refused || id.name == setSuccessor(s.Name), id.name+" is unused")
	}
	s.MayRefuse = true
	assert.Equal(t, 0, contentsOf(spec.Ruleset{Services: []spec.Service{s}}, nil).buckets[refused].Len(), "refused buckets")
}

func TestTheBucketIsLookedUpBeforeTheLeaseP21(t *testing.T) {
	s := ownAll()
	tables, err := render(spec.Ruleset{Services: []spec.Service{s}}, environment{})
	require.NoError(t, err)
	firstRule := func(in table, name string) string {
		i := slices.IndexFunc(in.chains, func(c chain) bool { return c.name == name })
		return in.chains[i].rules[0].text()
	}

	ingress := firstRule(tables[0], chainInterface(s.Interface))
	assert.True(t, strings.Contains(ingress, notInSet(setHeard(s.Name)).text), "the first rule for frames drops foreign buckets")
	assert.False(t, strings.Contains(ingress, setLease), "that rule looks up the lease")

	beforeLease, _, needsLease := strings.Cut(firstRule(tables[1], chainPrerouting), protocolIn(setLease).text)
	assert.True(t, needsLease, "the first rule for packets looks up the lease")
	assert.True(t, strings.Contains(beforeLease, inSet(setOwn(s.Name)).text), "that rule looks up the bucket first")
}
