package rules

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/nft/spec"
)

// trafficPriority is behind the verdicts and the refusal, so only what this node serves is counted.
const trafficPriority nftables.ChainPriority = -135

// The comments of the rules that count traffic. The name of the service follows.
const (
	countedIn     = "traffic to "
	countedOut    = "traffic from "
	countedOpened = "connections to "
)

// Names that only the counting has.
const (
	chainTraffic = "traffic"
	mapTraffic   = "traffic"
)

func chainTrafficTo(a netip.Addr) string { return "traffic_" + addressName(a) }
func chainOpened(service string) string  { return "opened_" + service }

// addTraffic counts the connections, packets and bytes of each service. Packets that come in have a chain of their own.
// Outgoing packets are counted at the head of chains that the table must already have: a second hook would cost more
// than the counters.
func (t *table) addTraffic(all []spec.Address, env environment) {
	if len(all) == 0 {
		return
	}
	var in []rule
	inline := fewServices(all)
	if !inline {
		in = append(in, t.byAddress(mapTraffic, dest(), all, chainTrafficTo)...)
	}
	var chains []chain
	for _, a := range all {
		if ip := isIP(inet, a.Addr.Is6()); inline {
			in = append(in, receivedRules(a, ip, dest().is(a.Addr))...)
			t.prepend("postrouting", sentRules(a, ip, source().is(a.Addr)))
		} else {
			chains = append(chains, chain{name: chainTrafficTo(a.Addr), rules: receivedRules(a)})
			t.prepend(chainFrom(a.Addr), sentRules(a))
		}
		for _, s := range a.Services {
			chains = append(chains, openedChain(s, env))
		}
	}
	t.hook(chainTraffic, hook{"prerouting", *nftables.ChainHookPrerouting, trafficPriority, ""}, in)
	t.chains = append(t.chains, chains...)
	if env.sample {
		t.addSampling()
	}
}

func (t *table) prepend(name string, rules []rule) {
	ch := &t.chains[slices.IndexFunc(t.chains, func(ch chain) bool { return ch.name == name })]
	ch.rules = append(rules, ch.rules...)
}

// receivedRules count packets to the services of an address. Packets of a flow that is not established yet go on to the
// service's openedChain. at has the clauses that compare the address, if the chain has not done so.
func receivedRules(a spec.Address, at ...clause) (rules []rule) {
	for _, s := range a.Services {
		for _, port := range dest().has(s) {
			clauses := slices.Concat([]clause{port}, at, []clause{counter(), ctStatusUnassured(), goTo(chainOpened(s.Name))})
			rules = append(rules, when(clauses...).because(countedIn+s.Name))
		}
	}
	return rules
}

func sentRules(a spec.Address, at ...clause) (rules []rule) {
	for _, s := range a.Services {
		for _, port := range source().has(s) {
			rules = append(rules, when(slices.Concat([]clause{port}, at, []clause{counter()})...).because(countedOut+s.Name))
		}
	}
	return rules
}

// openedChain counts and samples connections. conntrack also begins a flow with a stray ACK, such as the clients
// of a failed node send. That is no connection.
func openedChain(s spec.Service, env environment) chain {
	v6 := s.Address.Is6()
	rules := []rule{when(notTCP(), ctStatusConfirmed(), accept())}
	if env.sample {
		rules = append(rules, testSYNRule(v6), repeatRule(v6))
	}
	rules = append(rules, testHandshakeRules(v6)...)
	if s.Has(spec.UDP) {
		if env.sample {
			rules = append(rules, when(isIP(inet, v6), hasTTL(v6, spec.HandshakeTTL), isUDP(), isEmpty(), jump(chainSighting)))
		}
		rules = append(rules, testDatagramRules(v6)...)
	}
	rules = append(rules, when(ctStatusConfirmed(), accept()))
	if env.sample {
		rules = append(rules, sampleRules(s)...)
	}
	return chain{name: chainOpened(s.Name), rules: append(rules,
		when(isTCP(), bareSYN(), counter(), accept()).because(countedOpened+s.Name),
		when(notTCP(), counter()).because(countedOpened+s.Name),
	)}
}

// ctStatusUnassured matches the packets of a flow before it is established. It does not match packets that are
// not tracked.
func ctStatusUnassured() clause {
	return clause{"ct status ! assured", []expr.Any{&expr.Ct{Key: expr.CtKeySTATUS, Register: reg}, masked(host32(1 << 2)...), equal(host32(0)...)}}
}
