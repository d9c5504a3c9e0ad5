package rules

import (
	"fmt"
	"slices"

	"github.com/google/nftables"

	"earshot/nft/spec"
)

// queueRate is how many SYNs, and how many other packets, the rules queue per second. They drop and
// count the rest. So a flood of spoofed packets at a moving bucket takes only a part of one
// processor, and datagrams cannot keep connections from opening.
const queueRate = 20_000

// sentRate and sentBurst limit the queued packets that servers of this node send. Such a packet
// stays in the buffer of its socket until the verdict, about 800 bytes each. If the agent hung
// while its lease ran, more of them would block the server for all its clients.
const (
	sentRate  = 300
	sentBurst = 100
)

// maxPeerFlows limits the memory that flows of other nodes take in the kernel.
const maxPeerFlows = 1 << 18

// setPeerFlows is the set of other nodes' flows of a kind.
func setPeerFlows(v6 bool, kind spec.FlowKind) string {
	name := map[spec.FlowKind]string{spec.PortFlow: "theirs", spec.ICMPFlow: "theirs_icmp", spec.HostFlow: "theirs_host"}[kind]
	if v6 {
		name += "6"
	}
	return name
}

// setPeerICMPIDs has the identifiers of other nodes' ICMP flows. They are no part of the flows' keys, because nft 0.9.8
// cannot load a plain number in a concatenation. So while two clients' flows are on other nodes, a new flow of the
// first client with the identifier of the second counts as another node's, too.
func setPeerICMPIDs(v6 bool) string { return setPeerFlows(v6, spec.ICMPFlow) + "_id" }

// readingSet is filled while this agent reads the queue. Another program that has bound the queue
// would be given our packets, and might let them in.
func readingSet() set {
	return set{name: setReading, key: nftables.TypeEtherType, timeout: true, dynamic: true, size: maxUpdated, comment: "the agent reads the queue"}
}

// peerFlowSets have the flows of other nodes, each for PeerOwnsTime.
func peerFlowSets() []set {
	var sets []set
	for _, v6 := range []bool{false, true} {
		addr, kind := nftables.TypeIPAddr, nftables.TypeICMPType
		if v6 {
			addr, kind = nftables.TypeIP6Addr, nftables.TypeICMP6Type
		}
		proto, port := nftables.TypeInetProto, nftables.TypeInetService
		sets = append(sets,
			set{name: setPeerFlows(v6, spec.PortFlow), key: concatenated(proto, addr, port, addr, port), timeout: true, size: maxPeerFlows, comment: "flows that a peer has"},
			set{name: setPeerFlows(v6, spec.ICMPFlow), key: concatenated(addr, addr, kind), timeout: true, size: maxPeerFlows, comment: "the same of ICMP"},
			ofType(typeofICMPID(v6), set{name: setPeerICMPIDs(v6), timeout: true, size: maxPeerFlows, comment: "their identifiers"}),
			set{name: setPeerFlows(v6, spec.HostFlow), key: concatenated(proto, addr, addr), timeout: true, size: maxPeerFlows, comment: "the same of protocols without ports"})
	}
	return sets
}

// inheritChain is for a bucket whose former owner may still have flows there. TCP segments of unknown flows belong to
// the former owner. Without a queue, other protocols change the owner at once (rule P19).
func inheritChain() chain {
	return chain{name: chainInherit, rules: slices.Concat([]rule{when(setState(0)), when(leaves(), accept())}, knownHere(), []rule{
		when(notTCP(), accept()),
		when(isTCP(), ctStateNew(), bareSYN(), accept()),
		dropped("inherit: of a flow of the old owner"),
	})}
}

// knownHere accept packets of this node's flows. A connection may be half open here because the
// client did not get our SYN-ACK, and another node may have opened it at the client's next SYN.
// Then the client's ACK to that node comes here, too. conntrack may take it for ours (seen with
// Linux 6.1), and our kernel would reset the connection.
func knownHere() []rule {
	return []rule{
		endedConnectionRule(chainReuse),
		when(ctStatusAssured(), accept()),
		dropped("half open here: another node may have it", isTCP(), plainACK(), ctStatusConfirmed()),
		when(ctStatusConfirmed(), accept()),
	}
}

// drainChain is for a bucket that has a new owner. SYNs belong to the new owner even if their flow is known here (rule
// P17), and so do SYN-ACKs. Without a queue, so do all other protocols (rule P19), but for replies to earlier packets.
func drainChain(queues bool) chain {
	rules := []rule{when(setState(0)), dropped(otherSYNACK, isTCP(), isSYNACK())}
	if !queues {
		rules = append(rules, when(leaves(), accept()), dropped("drain: not TCP", notTCP()))
	}
	rules = append(rules, dropped("drain: opens a flow", isTCP(), bareSYN()))
	return chain{name: chainDrain, rules: append(append(rules, knownHere()...), dropped("drain: of no flow here"))}
}

const otherSYNACK = "SYN-ACK: another node's bucket"

// closingChain is for a bucket whose drain has just begun. The SYN-ACK for a SYN that came in before may still leave.
func closingChain() chain {
	return chain{name: chainClosing, rules: []rule{when(isTCP(), isSYNACK(), setState(0), accept()), when(goTo(chainDrain))}}
}

// takeChain is for a bucket that another node has not released yet. This node serves only the flows that it still has
// from before. A SYN is queued even if its flow is known: the connection may have been half open here when the bucket
// went, and another node may have opened it since. Other TCP segments belong to the other node, or to no flow.
func takeChain() chain {
	return chain{name: chainTake, rules: slices.Concat([]rule{
		when(setState(0)),
		when(leaves(), goTo(chainBegin)),
		when(isTCP(), bareSYN(), goTo(chainOpen)),
	}, knownHere(), []rule{
		dropped("take: of a flow of the old owner", isTCP()),
		when(goTo(chainAsk)),
	})}
}

// inheritQueueChain is inheritChain with a queue. Only the former owner knows whether a packet that
// is not TCP belongs to one of its flows.
func inheritQueueChain() chain {
	return chain{name: chainInherit, rules: slices.Concat([]rule{when(setState(0)), when(leaves(), goTo(chainBegin))}, knownHere(), []rule{
		when(isTCP(), ctStateNew(), bareSYN(), accept()),
		dropped("inherit: of a flow of the old owner", isTCP()),
		when(goTo(chainAsk)),
	})}
}

// askChain queues packets whose flow another node may have.
func askChain(q spec.QueueKind) chain {
	var rules []rule
	for _, v6 := range []bool{false, true} {
		ip := isIP(inet, v6)
		rules = append(rules,
			dropped("of a flow that a peer has", ip, flowIn(v6, spec.PortFlow)),
			dropped("of a flow that a peer has", ip, isICMP(v6), flowIn(v6, spec.ICMPFlow), peerICMPID(v6)),
			dropped("of a flow that a peer has", ip, flowIn(v6, spec.HostFlow)))
	}
	return chain{name: chainAsk, rules: append(rules, queueRules(q, "", "", queueRate, queueRate)...)}
}

// openChain queues SYNs.
func openChain(q spec.QueueKind) chain {
	return chain{name: chainOpen, rules: queueRules(q, "SYNs ", "SYN, ", queueRate, queueRate)}
}

// beginChain is for packets that leave from a moving bucket. It queues the packets with which a server of this node
// begins a flow. The server may have had the client long ago, while another node has it now. Then both would serve it.
func beginChain(q spec.QueueKind) chain {
	rules := []rule{
		when(isTCP(), accept()), // a SYN-ACK
		when(ctStatusConfirmed(), accept()),
		when(ctStateUntracked(), accept()), // conntrack does not learn a flow from it
	}
	for _, v6 := range []bool{false, true} {
		rules = append(rules, dropped("sent to a client that a peer has", isIP(inet, v6), flowOut(v6)))
	}
	return chain{name: chainBegin, rules: append(rules, queueRules(q, "sent ", "sent, ", sentRate, sentBurst)...)}
}

// queueRules queue packets up to a rate. many and one name the kind of packet in the comments.
func queueRules(q spec.QueueKind, many, one string, perSecond uint64, burst uint32) []rule {
	return []rule{
		dropped(fmt.Sprintf("held: more than %d %sin a second", perSecond, many), more(perSecond, burst)),
		when(protocolIn(setReading), counter(), toQueue(q, spec.QueueNumber)).because(fmt.Sprintf("held: %squeue %d", one, spec.QueueNumber)),
		dropped(fmt.Sprintf("not held: %sthe agent has no queue", one)),
	}
}
