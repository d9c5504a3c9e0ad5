package rules

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// inetTable decides about packets that come in, by whatever interface, and about packets that leave. Its chains stand
// in the order in which packets meet them.
func inetTable(all []spec.Address, env environment) table {
	queues := env.queue != spec.QueueNone
	t := table{family: inet, timeouts: env.timeouts, udp: udpTimeouts(all, env), sets: slices.Concat(fixedSets(), noteSets(), aloneSets(), guestSets())}
	if queues {
		t.sets = append(append(t.sets, readingSet()), peerFlowSets()...)
	}
	for _, a := range all {
		for _, s := range a.Services {
			t.sets = append(t.sets, stateMap(s), ownSet(s))
			t.sets = append(t.sets, portSets(s)...)
			if s.Relay.On() && a.Addr.Is6() {
				t.sets = append(t.sets, entrySet(s))
			}
		}
	}
	var in, out []rule
	inline := fewServices(all)
	if inline {
		for _, a := range all {
			in = append(in, ownRules(a, env, dest().is(a.Addr))...)
			out = append(out, knownRule(a, isIP(inet, a.Addr.Is6()), source().is(a.Addr)))
		}
	}
	in = slices.Concat(in, []rule{when(fromLoopback(), accept())}, t.byAddress(mapTo, dest(), all, chainAddress), peerAdverts(all))
	if shortensOwnFlows(all, env) {
		out = append(out, openedRules()...)
	}
	out = slices.Concat(out, []rule{when(toLoopback(), accept())}, t.byAddress(mapFrom, source(), all, chainFrom))
	t.hook(chainPrerouting, hook{"prerouting", *nftables.ChainHookPrerouting, *nftables.ChainPriorityMangle, ""}, in)
	for _, a := range all {
		t.chains = append(t.chains, packetChains(a, env, !inline)...)
	}
	t.chains = append(t.chains, errorChain(), aloneChain(), stateChain(queues, len(withGrace(all)) > 0))
	if queues {
		t.chains = append(t.chains, inheritQueueChain(), takeChain())
	} else {
		t.chains = append(t.chains, inheritChain())
	}
	t.chains = append(t.chains, closingChain(), drainChain(queues))
	if queues {
		t.chains = append(t.chains, askChain(env.queue), openChain(env.queue), beginChain(env.queue))
	}
	t.addAfterVerdicts("counting", countPriority, when(ctStatusConfirmed(), accept()), all, counting)
	t.addAfterVerdicts("refusal", rejectPriority, when(fromLoopback(), accept()), all, rejecting)
	if shortensOwnFlows(all, env) {
		t.addAccepted()
	}
	t.addRedirects(all)
	t.hook("postrouting", hook{"postrouting", *nftables.ChainHookPostrouting, afterNAT, ""}, out)
	for _, a := range all {
		t.chains = append(t.chains, outputChains(a, env, !inline)...)
	}
	if !env.cannotWrite {
		t.chains = append(t.chains, noMPTCPChain())
	}
	t.addSeen(all)
	t.addTraffic(all, env)
	t.addTestEnds(all, env)
	t.addGrace(all, env)
	t.addReuse(len(withGrace(all)) > 0, env)
	return t
}

// afterNAT is behind the translation of addresses and ports: only there, a packet that leaves has
// the address and port that its client knows.
const afterNAT nftables.ChainPriority = 150

// peerAdverts drop what other nodes say about a shared IPv6 address. The kernel would log that
// another host has our address.
func peerAdverts(all []spec.Address) []rule {
	var rules []rule
	for _, a := range all {
		if !a.Addr.Is6() || a.Single() { // a standby's programs are clients
			continue
		}
		match := []clause{isIP(inet, true), neighbourMessage(advertisement, targetMAC, a.Addr), hasNeighbourMAC(a.MAC)}
		if a.Relay().On() { // a peer may give its own MAC
			match = []clause{isIP(inet, true), withTarget(isAdvertisement(), a.Addr)}
		}
		rules = append(rules, dropped("a peer announces "+a.Addr.String(), match...))
	}
	return rules
}

// A state says what happens to the packets of a bucket. Each service has a map from its buckets to their states. A rule
// copies the state into the packet's priority, and the following rules, which all services share, go by that. So one
// look-up decides, even while the map changes. Most packets belong to own buckets, and a set of these buckets is their
// fast path.
//
// The maps do not name chains. If they did, the kernel would walk through all elements of all maps
// whenever a bucket moves, to look for loops.
type state uint32

const (
	stateOwn     state = 0xea45_0001 + iota
	stateInherit       // taken over
	stateTake          // to be taken over
	stateDrain         // given away
	stateClosing       // given away just now
	stateSpare         // own, but nothing is reset
	stateFenced        // only TCP drains
)

// String writes the state as nft writes a priority.
func (s state) String() string { return fmt.Sprintf("%x:%x", uint32(s>>16), uint32(s&0xffff)) }

// byState decides about the packets of a service. Packets of other nodes' buckets go on to the next rule. While the map
// is being filled, buckets without a state count as draining.
func byState(s spec.Service, env environment, hash hashmode.Spec, client end) []rule {
	ip := isIP(inet, s.Address.Is6())
	bucket := bucketHash(hash, client, s.Address.Is6())
	states := mapStates(s.Name)
	takeOn := clause{"meta priority set " + bucket.text + " map @" + states, append(slices.Clip(bucket.exprs),
		&expr.Lookup{SourceRegister: reg, DestRegister: reg, IsDestRegSet: true, SetName: states},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: reg})}
	rules := []rule{when(ip, bucket, inSet(setOwn(s.Name)), accept()), when(ip, takeOn), when(jump(chainState))}
	if env.filling[s.Name] {
		rules = append(rules, when(goTo(chainDrain)).because("until the map has all buckets"))
	}
	return rules
}

// stateChain goes on with the rules for the state of a packet. It returns for packets of other
// nodes' buckets.
func stateChain(queues, grace bool) chain {
	rules := []rule{when(hasState(stateOwn), setState(0), accept()).because("own bucket: everything is answered")}
	on := func(s state, to, why string) { rules = append(rules, when(hasState(s), goTo(to)).because(why)) }
	on(stateInherit, chainInherit, "taken over, former owners may have flows left")
	if queues {
		on(stateTake, chainTake, "to be taken over")
	}
	on(stateDrain, chainDrain, "given away, flows are left here")
	on(stateClosing, chainClosing, "given away just now")
	if grace {
		rules = append(rules, graceStates()...)
	}
	return chain{name: chainState, rules: rules}
}

func hasState(s state) clause {
	return meta("meta priority "+s.String(), expr.MetaKeyPRIORITY, equal(host32(uint32(s))...))
}

func setState(s state) clause {
	text := "none"
	if s != 0 {
		text = s.String()
	}
	return clause{"meta priority set " + text, []expr.Any{
		&expr.Immediate{Register: reg, Data: host32(uint32(s))},
		&expr.Meta{Key: expr.MetaKeyPRIORITY, SourceRegister: true, Register: reg},
	}}
}

// packetChains decide about packets to a virtual IP, and about packets to each of its services. In an own bucket, the
// kernel also gets packets of unknown flows. It replies with a reset, so that clients of a dead node learn of its death
// at once.
func packetChains(a spec.Address, env environment, withOwn bool) []chain {
	var rules []rule
	if withOwn {
		rules = ownRules(a, env)
	}
	if slices.Contains(env.bridges, a.Interface) { // with br_netfilter, this table comes before the rule that gives them to the agent
		rules = append(rules, when(isTestFrame(), inBy(a.Interface), accept()).because("for the agent alone"))
	}
	var services []chain
	if closed, wanted := closedChain(a); wanted {
		rules = append(rules, when(jump(closed.name)))
		services = append(services, closed)
	}
	if env.timeouts != nil {
		rules = append(rules, when(setEndedTimeouts()))
	}
	rules = append(rules, when(inNot(a.Interface), goTo(chainAlone)), when(jump(leaseIn(a))), when(icmpError(a.Addr.Is6()), goTo(chainError)))
	if a.Addr.Is6() {
		rules = append(rules, when(neighbour(), accept()))
	}
	rules = append(rules, testHandshakeRules(a.Addr.Is6())...)
	if hasUDP(a) {
		rules = append(rules, testDatagramRules(a.Addr.Is6())...)
	}
	for _, s := range a.Services {
		for _, port := range dest().has(s) {
			rules = append(rules, when(slices.Concat([]clause{port}, setUDPTimeout(s, env), []clause{goTo(chainService(s.Name))})...))
		}
		services = append(services, chain{name: chainService(s.Name), rules: serviceRules(s, env)})
	}
	first := a.Services[0]
	rules = append(append(rules, byState(first, env, first.Hash.SourceOnly(), source())...), dropped("foreign bucket"))
	return append([]chain{{name: chainAddress(a.Addr), rules: rules}}, services...)
}

// ownRules are the fast path: they let in the packets of own buckets, which are the most by far. They look up the
// bucket first (P21), and then the lease that packets renew. All other packets go on to the rules that know every case.
// at has the clauses that compare the address, if the chain has not done so.
func ownRules(a spec.Address, env environment, at ...clause) []rule {
	if len(a.Services) > maxInlineServices {
		return nil
	}
	var rules []rule
	for _, s := range a.Services {
		v6 := a.Addr.Is6()
		for _, port := range dest().has(s) {
			clauses := slices.Concat([]clause{port, isIP(inet, v6)}, at,
				[]clause{toHost(), bucketHash(s.Hash, source(), v6), inSet(setOwn(s.Name)), protocolIn(setLease)})
			if env.timeouts != nil {
				clauses = append(clauses, setEndedTimeouts())
			}
			rules = append(rules, when(slices.Concat(clauses, setUDPTimeout(s, env), []clause{accept()})...))
		}
	}
	return rules
}

// knownRule is the fast path for outgoing segments that neither begin nor refuse a connection.
func knownRule(a spec.Address, at ...clause) rule {
	return when(slices.Concat(at, isActive(a), []clause{isTCP(), neitherSYNNorReset(), protocolIn(setLease), accept()})...)
}

// aloneChain is for packets that came by another interface than the service's. Only this node hears such a packet if it
// is sent to the node's own MAC: from a container, or because the node is a router. Frames to the cluster MAC came by
// the service's interface, too.
func aloneChain() chain {
	return chain{name: chainAlone, rules: []rule{
		dropped("heard by the service's interface, too", notToHost()),
		when(icmpError(false), goTo(chainError)),
		when(icmpError(true), goTo(chainError)),
		when(isIP(inet, false), noteGuest(false)),
		when(isIP(inet, true), noteGuest(true)),
		when(isIP(inet, false), isTCP(), bareSYN(), noteAlone(false)),
		when(isIP(inet, true), isTCP(), bareSYN(), noteAlone(true)),
		when(accept()).because("heard by this node alone"),
	}}
}

// errorChain accepts ICMP errors only about flows of this node.
func errorChain() chain {
	return chain{name: chainError, rules: []rule{
		when(ctStateRelated(), accept()),
		dropped("ICMP error about no flow here"),
	}}
}

// outputChains decide about packets from a virtual IP, and from each of its services. Nothing leaves without a lease
// (P18). A packet that begins a flow leaves only from a bucket of this node: a SYN-ACK (P17), or a server's datagram to
// a client that another node may serve by now. A packet that this node only forwards is another node's reply, unless a
// firewall has sent the flow to a container here.
func outputChains(a spec.Address, env environment, withKnown bool) []chain {
	var rules []rule
	if withKnown {
		rules = append(rules, knownRule(a))
	}
	rules = append(rules, when(forwarded(), ctStatusNoDNAT(), accept()).because("another node's answer"))
	if !env.cannotWrite {
		rules = append(rules, declineMPTCP())
	}
	rules = append(append(rules, guestRules(a)...), when(jump(leaseOut(a))))
	if a.Single() {
		return []chain{{name: chainFrom(a.Addr), rules: append(rules, singleOutputRules(a, env)...)}}
	}
	rules = append(rules, dropResetOfReused(a.Addr.Is6()))
	if a.Addr.Is6() && a.Relay().Unicast {
		rules = append(rules, ownNeighbourRules(a, env)...)
	} else if a.Addr.Is6() {
		rules = append(rules, neighbourRules(a)...)
	}
	if env.sample {
		rules = append(rules, refusalRules(a.Addr.Is6())...)
	}
	rules = append(rules, when(isTCP(), notSYNACK(), accept()))
	decide := func(s spec.Service, h hashmode.Spec) []rule {
		const why = "to one whom this node alone hears"
		alone := when(isIP(inet, a.Addr.Is6()), isTCP(), isAlone(a.Addr.Is6()), accept()).because(why)
		return append(slices.Insert(byState(s, env, h, dest()), 1, alone),
			when(notTCP(), outNot(a.Interface), ctStatusConfirmed(), accept()).because(why),
			dropped(otherSYNACK, isTCP()),
			dropped("sent from another node's bucket"))
	}
	var services []chain
	for _, s := range a.Services {
		for _, port := range source().has(s) {
			rules = append(rules, when(port, goTo(chainSent(s.Name))))
		}
		services = append(services, chain{name: chainSent(s.Name), rules: decide(s, s.Hash)})
	}
	first := a.Services[0]
	rules = append(append(rules, when(notTCP(), accept())), decide(first, first.Hash.SourceOnly())...)
	return append([]chain{{name: chainFrom(a.Addr), rules: rules}}, services...)
}

// neighbourRules write the cluster MAC into neighbour discovery about a virtual IP. This includes the solicitation that
// a node sends before it replies to a client whose MAC it does not know. Otherwise the client would learn the node's
// own MAC from it, and send all its frames only to this node.
func neighbourRules(a spec.Address) []rule {
	advertise := func(to ...clause) rule {
		match := slices.Concat([]clause{isIP(inet, true)}, to, []clause{neighbourMessage(advertisement, targetMAC, a.Addr)})
		return when(append(match, setNeighbourMAC(a.MAC))...).because("advertise " + a.MAC.String())
	}
	if a.GivesOwnMAC() { // a peer that returns knows only the cluster MAC, and probes for it (rule S15)
		return []rule{advertise(dest().is(netip.IPv6LinkLocalAllNodes()))}
	}
	return []rule{
		advertise(),
		when(isIP(inet, true), neighbourMessage(solicitation, sourceMAC, netip.Addr{}), setNeighbourMAC(a.MAC)).because("ask as " + a.MAC.String()),
	}
}
