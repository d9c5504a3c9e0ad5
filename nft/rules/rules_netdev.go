package rules

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"earshot/nft/spec"
)

// netdevTable drops frames of other nodes' buckets at the cheapest place there is. It makes frames
// to the cluster MAC packets to this host, about which the inet table decides. It may also
// stop frames that leave without a lease.
func netdevTable(all []spec.Address, env environment) table {
	t := table{family: netdev, sets: fixedSets()}
	var interfaces []string
	fences := map[netip.Addr]string{}
	for _, a := range all {
		fences[a.Addr] = leaseOut(a)
		for _, s := range a.Services {
			t.sets = append(append(t.sets, heardSet(s)), portSets(s)...)
			if env.keeps(s) {
				t.sets = append(t.sets, quickSet(setSuccessor(s.Name), s, "come here if their owner dies"))
			}
		}
		interfaces = append(interfaces, a.Interface)
	}
	slices.Sort(interfaces)
	for _, ifname := range slices.Compact(interfaces) {
		here := slices.DeleteFunc(slices.Clone(all), func(a spec.Address) bool { return a.Interface != ifname })
		t.addIngress(ifname, here, env)
		if env.egress {
			rules := t.byAddress(mapFrom+"_"+identifier(ifname), source(), here, func(a netip.Addr) string { return fences[a] })
			t.hook(chainEgress(ifname), hook{"egress", *nftables.ChainHookEgress, 500, ifname}, rules)
		}
	}
	if env.egress {
		t.addEgressGrace(all)
	}
	if env.keepsAny(all) {
		t.chains = append(t.chains, keepFrameChain(env))
	}
	return t
}

// maxInlineServices is up to how many services the rules stand directly in the chain at a hook. With more, a look-up in
// a map finds the chain of the address. That look-up costs as much as the comparisons for three services.
const maxInlineServices = 3

func fewServices(all []spec.Address) bool {
	services := 0
	for _, a := range all {
		services += len(a.Services)
	}
	return services <= maxInlineServices
}

// addIngress adds the chains that a frame from an interface meets. Most frames are foreign, so one
// rule drops them.
func (t *table) addIngress(ifname string, all []spec.Address, env environment) {
	var rules []rule
	inline := fewServices(all)
	if inline {
		for _, a := range all {
			switch r := a.Relay(); {
			case !r.On():
				rules = append(rules, foreignRules(a, env, dest().is(a.Addr))...)
			case !r.Unicast: // a frame to this node's own MAC is relayed first
				rules = append(rules, foreignRules(a, env, dest().is(a.Addr), notToHost())...)
			}
		}
	}
	rules = slices.Concat(rules, t.byAddress(mapTo+"_"+identifier(ifname), dest(), all, chainAddress),
		[]rule{when(isARP(), goTo(chainARPRequest(ifname)))}, solicitationRules(all...), hearRules(all, env))
	t.hook(chainInterface(ifname), hook{"ingress", *nftables.ChainHookIngress, -500, ifname}, rules)
	for _, a := range all {
		t.chains = append(t.chains, frameChain(a, env, !inline || a.Relay().On()))
	}
	t.chains = append(t.chains, arpRequestChain(ifname, all))
	t.addRelay(relayOn(ifname, all, env), env)
}

// hearRules give the agent what it wants to hear of other hosts: who asks for members of multicast groups, who asks for
// an address, and who else has one. A socket for ARP does not slow down other frames, so the agent reads ARP by
// sockets.
func hearRules(all []spec.Address, env environment) (rules []rule) {
	const why = "for the agent"
	has := func(v6 bool) bool {
		return slices.ContainsFunc(all, func(a spec.Address) bool { return a.Addr.Is6() == v6 })
	}
	if env.log && has(false) {
		rules = append(rules, when(isIP(netdev, false), isIGMP(), toAgent()).because(why))
	}
	if env.log && has(true) {
		rules = append(rules, when(isMLDQuery(), toAgent()).because(why), when(isAdvertisement(), toAgent()).because(why),
			when(solicits(netip.Addr{}), toAgent()).because(why))
	}
	return rules
}

// foreignRules drop frames to ports of services in buckets of other nodes. Fragments pass: they may have no port. An
// IPv6 packet is no fragment if its first header is TCP's or UDP's. Test handshakes pass, too. at has the clauses that
// compare the address, if the chain has not done so.
func foreignRules(a spec.Address, env environment, at ...clause) []rule {
	v6 := a.Addr.Is6()
	var rules []rule
	for _, s := range a.Services {
		if env.filling[s.Name] {
			continue
		}
		for _, port := range dest().hasWith(headerProtocol(v6), s) {
			if env.keeps(s) {
				rules = append(rules, successorRules(a, s, port, at)...)
			}
			clauses := slices.Concat([]clause{isIP(netdev, v6), port}, at,
				[]clause{bucketHash(s.Hash, source(), v6), notInSet(setHeard(s.Name))})
			why := "foreign bucket"
			if !v6 {
				clauses = append(clauses, whole4())
				why = why + " (@nh: no fragment)"
			}
			rules = append(rules, dropped(why, append(clauses, otherTTL(v6, spec.HandshakeTTL))...))
		}
	}
	return rules
}

// frameChain makes frames to the cluster MAC packets to this host: the kernel drops frames to a
// stealth MAC otherwise, and TCP ignores multicast frames. Frames to other MACs stay as they are.
//
// Some packets can be decided about only in inet prerouting, so they pass on every node: fragments
// (rule P20), ICMP errors and neighbour discovery.
func frameChain(a spec.Address, env environment, withForeign bool) chain {
	v6 := a.Addr.Is6()
	rules := relayRules(a, env)
	if withForeign {
		rules = append(rules, foreignRules(a, env)...)
	}
	rules = append(rules, when(isEthernet(), etherDest(a.MAC), setHost()))
	for _, s := range a.Services {
		for _, port := range dest().has(s) {
			rules = append(rules, when(port, accept()))
		}
	}
	rules = append(rules, when(isIP(netdev, v6), fragment(v6), accept()), when(icmpError(v6), accept()))
	if v6 {
		rules = append(append(rules, solicitationRules(a)...), when(neighbour(), accept()))
	}
	rules = append(rules, leaseProbeRules(a, env)...)
	forAgent := []clause{isTestFrame()}
	if env.log {
		forAgent = append(forAgent, toAgent())
	}
	rules = append(rules, when(append(forAgent, toOther(), accept())...).because("for the agent alone"))
	if first := a.Services[0]; !env.filling[first.Name] {
		rules = append(rules, dropped("foreign bucket", isIP(netdev, v6), bucketHash(first.Hash.SourceOnly(), source(), v6), notInSet(setHeard(first.Name))))
	}
	return chain{name: chainAddress(a.Addr), rules: rules}
}
