package rules

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/nft/spec"
)

// A lease is the right to serve an unknown flow. With a grace, an open TCP connection needs none: no other node could
// serve it (rule G2). The chains of this file stand in for the chain "lease", and like it they either return or drop.

const (
	chainOpenIn     = "open_in"
	chainOpenOut    = "open_out"
	chainResetDelay = "doubt"
)

// leaseIn and leaseOut name the chains that fence the packets to an address, and the packets from it.
func leaseIn(a spec.Address) string  { return leaseOr(a, chainAddress(a.Addr)) }
func leaseOut(a spec.Address) string { return leaseOr(a, chainFrom(a.Addr)) }

func leaseOr(a spec.Address, name string) string {
	if a.Grace() {
		return "grace_" + name
	}
	return chainLease
}

func withGrace(all []spec.Address) []spec.Address {
	return slices.DeleteFunc(slices.Clone(all), func(a spec.Address) bool { return !a.Grace() })
}

// addGrace adds the chains for services with a grace to the table inet.
func (t *table) addGrace(all []spec.Address, env environment) {
	all = withGrace(all)
	if len(all) == 0 {
		return
	}
	for _, a := range all {
		in := []rule{when(icmpError(a.Addr.Is6()), back())} // errorChain asks for their flow
		if a.Addr.Is6() {
			in = append(in, when(neighbour(), back()))
		}
		t.chains = append(t.chains, chain{name: leaseIn(a), rules: append(in, byGrace(a, dest(), chainOpenIn)...)},
			leavingChain(inet, a, ctStatusConfirmed()))
	}
	t.chains = append(t.chains,
		chain{name: chainOpenIn, rules: []rule{endedConnectionRule(chainReuseUnleased), when(isTCP(), noSYN(), ctStatusAssured(), back()), when(goTo(chainLease))}},
		openOutChain(when(isTCP(), bareRST(), goTo(chainResetDelay))))
	t.addResetDelay(env.lease)
}

// addEgressGrace adds the chains for services with a grace to the table netdev, which has no conntrack.
func (t *table) addEgressGrace(all []spec.Address) {
	all = withGrace(all)
	if len(all) == 0 {
		return
	}
	for _, a := range all {
		t.chains = append(t.chains, leavingChain(netdev, a))
	}
	t.chains = append(t.chains, openOutChain())
}

// openOutChain lets segments without SYN leave. It needs no conntrack: such a segment comes from an open socket, or
// replies to a segment that was let in.
func openOutChain(first ...rule) chain {
	return chain{name: chainOpenOut, rules: append(first, when(isTCP(), noSYN(), back()), when(goTo(chainLease)))}
}

// leavingChain stands in for the chain "lease" on the way out. It also lets the replies of a service with udp_repeat
// leave. Their requests came in under a lease.
func leavingChain(f nftables.TableFamily, a spec.Address, known ...clause) chain {
	rules := []rule{when(icmpError(a.Addr.Is6()), back())}
	if a.Addr.Is6() {
		rules = append(rules, when(isIP(f, true), dest().is(netip.IPv6LinkLocalAllNodes()), goTo(chainLease)).because(whyProbe), when(neighbour(), back()))
	}
	for _, s := range a.Services {
		if !s.Grace || !s.RepeatUDP {
			continue
		}
		for _, port := range source().has(s) {
			rules = append(rules, when(slices.Concat([]clause{l4protocol().is(spec.UDP), port}, known, []clause{back()})...))
		}
	}
	return chain{name: leaseOut(a), rules: append(rules, byGrace(a, source(), chainOpenOut)...)}
}

// whyProbe is the comment of the rules that demand a lease for a peer's probe, even during a grace. The peer takes a
// reply for proof of a lease (S15).
const whyProbe = "a peer's probe asks for the lease"

// byGrace sends the packets of services with a grace to a chain, and all others to the lease. The main service decides
// about ports that none names (rule P22).
func byGrace(a spec.Address, server end, open string) (rules []rule) {
	next := map[bool]string{true: open, false: chainLease}
	main := a.Services[0]
	for _, s := range a.Services {
		if s.Grace == main.Grace {
			continue
		}
		for _, port := range server.has(s) {
			rules = append(rules, when(port, goTo(next[s.Grace])))
		}
	}
	return append(rules, when(goTo(next[main.Grace])))
}

func bareRST() clause { return tcpFlags("== rst", equal(flagRST)) }

func noSYN() clause { return withoutFlag("syn", flagSYN) }

func withoutFlag(name string, flag byte) clause {
	return clause{"tcp flags ! " + name, []expr.Any{load(expr.PayloadBaseTransportHeader, 13, 1), masked(flag), equal(0)}}
}

const (
	// setStray has the clients that have sent a segment of an unknown connection, and setDoubted has the clients whose
	// first such segment came less than a lease ago.
	setStray   = "stray"
	setDoubted = "doubted"
	// strayTime is longer than any pause between two retransmissions.
	strayTime = 130 * time.Second
	// maxStrays limits the kernel's memory. Further clients get their reset at once.
	maxStrays = 1<<14 - 1
)

// addResetDelay holds back the reset for an unknown connection until a lease has passed (rule G7). A machine that was
// paused with its clock still has the rest of its lease, and would reset what other nodes have accepted meanwhile.
func (t *table) addResetDelay(lease time.Duration) {
	const why = "doubt: another node may have the connection"
	rules := []rule{when(ctStatusAssured(), back()), when(jump(chainLease)), when(ctOriginal(), back()).because("this node has tickled the client")}
	for _, v6 := range []bool{false, true} {
		stray := ofFamily(setStray, v6)
		doubted := ofFamily(setDoubted, v6)
		ip := isIP(inet, v6)
		client := clientOf(dest(), v6)
		t.sets = append(t.sets, clientSet(stray, v6, maxStrays), clientSet(doubted, v6, maxStrays))
		rules = append(rules,
			dropped(why, ip, client, inSet(doubted)),
			when(ip, client, inSet(stray), back()),
			dropped(why, ip, noted(stray, client, strayTime), noted(doubted, client, lease)))
	}
	t.chains = append(t.chains, chain{name: chainResetDelay, rules: rules})
}

// graceStates are the rules of stateChain for buckets in which a node that was declared dead still has TCP connections
// (G1). On the new owner such a bucket is spared, and on that node it is fenced. For all protocols but TCP, a spared
// bucket counts as own, and a fenced bucket as foreign.
func graceStates() []rule {
	rules := []rule{when(hasState(stateSpare), notTCP(), setState(0), accept())}
	for _, v6 := range []bool{false, true} { // these clients have waited long enough when the grace ends
		rules = append(rules, when(hasState(stateSpare), isIP(inet, v6), isTCP(), plainACK(), ctUnknown(), noted(ofFamily(setStray, v6), clientOf(source(), v6), strayTime)))
	}
	return append(rules,
		when(hasState(stateSpare), goTo(chainInherit)).because("own, but a fenced node may have connections left"),
		when(hasState(stateFenced), isTCP(), goTo(chainDrain)).because("taken away, connections are left here"))
}

// askedAgain is longer than the second after which a host repeats its ARP request or neighbour solicitation.
const askedAgain = 2500 * time.Millisecond

// withEntryGrace lets an entry node without a lease reply to an ARP request or solicitation that a client repeats (G2).
// Its map may be old, so it leaves the first request to any node that has become the entry since.
func (t *table) withEntryGrace(a spec.Address, entry chain) chain {
	if !a.Grace() {
		return entry
	}
	asked := set{name: "_asked_" + addressName(a.Addr), key: nftables.TypeEtherAddr, timeout: true, dynamic: true, size: maxUpdated}
	t.sets = append(t.sets, asked)
	unleased := chain{name: "grace_" + entry.name, rules: []rule{
		when(isEthernet(), etherSource(), inSet(setNodes(a.Interface)), goTo(chainLease)).because(whyProbe),
		when(isEthernet(), etherSource(), inSet(asked.name), back()),
		when(isEthernet(), noted(asked.name, etherSource(), askedAgain)),
		when(goTo(chainLease)),
	}}
	t.chains = append(t.chains, unleased)
	entry.rules = slices.Insert(entry.rules, 0, when(jump(unleased.name)))
	return entry
}
