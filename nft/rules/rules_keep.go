package rules

import (
	"fmt"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// The rules of this file stand where a packet would be dropped, and queue it for a failover instead (rule K2).
// None of them accepts anything: a packet that the agent releases meets all rules again.

const (
	chainKeep     = "keep"
	chainUnleased = "unleased"
)

// setSuccessor has the buckets that come to this node if their owner dies.
func setSuccessor(service string) string { return service + "_next" }

func (env environment) keeps(s spec.Service) bool { return env.keepSYNs > 0 && !s.Relay.Unicast }

func (env environment) keepsAny(all []spec.Address) bool {
	return slices.ContainsFunc(all, func(a spec.Address) bool { return slices.ContainsFunc(a.Services, env.keeps) })
}

// keptKinds match those packets of a service that a successor wants.
func keptKinds(s spec.Service, protocol field) (kinds [][]clause) {
	if s.Has(spec.TCP) {
		kinds = append(kinds, []clause{protocol.is(spec.TCP), opensOrEnds()})
	}
	if s.Has(spec.UDP) && s.RepeatUDP {
		kinds = append(kinds, []clause{protocol.is(spec.UDP)})
	}
	return kinds
}

func (f field) is(p spec.Protocol) clause {
	return clause{f.text + " " + p.String(), []expr.Any{f.load, equal(uint8(p))}}
}

func opensOrEnds() clause { return anyFlag("fin | syn | rst", flagFIN|flagSYN|flagRST) }

func anyFlag(names string, flags byte) clause {
	return clause{"tcp flags & (" + names + ") != 0", []expr.Any{load(expr.PayloadBaseTransportHeader, 13, 1), masked(flags), unequal(0)}}
}

// successorRules stand before the rule that drops a service's foreign frames. The cheap comparisons come first,
// because every frame meets them. A frame beyond the budget comes back, and is dropped before conntrack sees it.
func successorRules(a spec.Address, s spec.Service, port clause, at []clause) (rules []rule) {
	v6 := a.Addr.Is6()
	for _, kind := range keptKinds(s, headerProtocol(v6)) {
		rules = append(rules, when(slices.Concat([]clause{isIP(netdev, v6)}, kind, []clause{port}, at, []clause{
			bucketHash(s.Hash, source(), v6), inSet(setSuccessor(s.Name)), isEthernet(), etherDest(a.MAC), jump(chainKeep),
		})...))
	}
	return rules
}

// budgetRules end with the verdict while their kind of packet is within its budget. Each kind has its own, so a flood
// of SYNs hides no end of a connection. A connection may end with both a FIN and a RST.
func budgetRules(syns int, verdict ...clause) []rule {
	one := func(perSecond int, kind ...clause) rule {
		return when(slices.Concat(kind, []clause{within(uint32(perSecond))}, verdict)...)
	}
	return []rule{
		one(syns, isTCP(), bareSYN()),
		one(2*syns, isTCP(), anyFlag("fin | rst", flagFIN|flagRST)),
		one(2*syns, l4proto(unix.IPPROTO_UDP, "udp")),
	}
}

// keepFrameChain lets frames go on to the table inet.
func keepFrameChain(env environment) chain {
	return chain{name: chainKeep, rules: budgetRules(env.keepSYNs, setHost(), accept())}
}

// keepChain queues packets. It applies the budget once more, because the table netdev has counted neither the packets
// of draining buckets nor the packets that come without a lease.
func keepChain(env environment) chain {
	queue := []clause{protocolIn(setReading), setState(0), counter(), toQueue(env.queue, spec.KeepQueueNumber)}
	rules := append(budgetRules(env.keepSYNs, queue...), when(append([]clause{leaves(), within(uint32(env.keepSYNs))}, queue...)...))
	for i := range rules {
		rules[i].comment = fmt.Sprintf("%squeue %d", whyKept, spec.KeepQueueNumber)
	}
	return chain{name: chainKeep, rules: slices.Concat([]rule{when(atLeast(longestKept), drop())}, rules, []rule{when(drop())})}
}

// longestKept limits the kernel's memory: a reassembled datagram, or a FIN with its data, may have 64 KiB.
const longestKept = 2048

const whyKept = "kept: "

// serviceRules decide about the packets to a service. A former owner is often the successor, so it keeps what
// belongs to no flow of its own.
func serviceRules(s spec.Service, env environment) []rule {
	rules := byState(s, env, s.Hash, source())
	if env.keeps(s) {
		var draining []rule
		for _, kind := range keptKinds(s, l4protocol()) {
			unknown := ctStatusUnconfirmed()
			if len(kind) > 1 { // conntrack has no entry, and so no status, for a stray FIN
				unknown = ctUnknown()
			}
			draining = append(draining, kept("drain: for the successor", slices.Concat([]clause{hasState(stateDrain)}, kind, []clause{unknown})...))
			rules = append(rules, kept("foreign bucket: for the successor", kind...))
		}
		if s.Grace && s.Has(spec.TCP) {
			draining = append(draining, kept("drain: for the successor", hasState(stateFenced), isTCP(), opensOrEnds(), ctUnknown()),
				keptEnd(chainInherit, stateSpare))
		}
		if s.Has(spec.TCP) {
			draining = append(draining, keptEnd(chainInherit, stateInherit), keptEnd(chainTake, stateTake))
		}
		rules = slices.Insert(rules, 2, draining...) // the packet has its state
	}
	return append(rules, dropped("foreign bucket"))
}

// keptEnd queues a FIN or RST of a former owner's connection. So the new owner learns that this client needs no tickle
// (K5).
func keptEnd(why string, st state) rule {
	return kept(why+": needs no tickle", hasState(st), isTCP(), anyFlag("fin | rst", flagFIN|flagRST), ctUnknown())
}

func kept(comment string, clauses ...clause) rule {
	return when(append(slices.Clip(clauses), counter(), goTo(chainKeep))...).because(comment)
}

func ctUnknown() clause {
	return ct("state invalid,new", expr.CtKeySTATE, expr.CtStateBitINVALID|expr.CtStateBitNEW)
}

func ctStatusUnconfirmed() clause {
	return clause{"ct status ! confirmed", []expr.Any{&expr.Ct{Key: expr.CtKeySTATUS, Register: reg}, masked(host32(1 << 3)...), equal(host32(0)...)}}
}

// keepUnleased has a table keep the packets that come while the node has no lease. In a cluster of two, the survivor's
// own clients wait for its next lease, too.
func (t *table) keepUnleased(all []spec.Address, env environment) {
	if !env.keepsAny(all) {
		return
	}
	const why = "no lease: kept for the next one"
	rules := []rule{kept(why, isTCP(), opensOrEnds())}
	for _, a := range all {
		for _, s := range a.Services {
			if !env.keeps(s) || !s.RepeatUDP {
				continue
			}
			for _, port := range dest().has(s) {
				rules = append(rules, kept(why, l4proto(unix.IPPROTO_UDP, "udp"), port, isIP(inet, a.Addr.Is6()), dest().is(a.Addr)))
			}
		}
	}
	lease := &t.chains[slices.IndexFunc(t.chains, func(ch chain) bool { return ch.name == chainLease })]
	comesIn := meta("oif 0", expr.MetaKeyOIF, equal(host32(0)...))
	lease.rules = slices.Insert(lease.rules, len(lease.rules)-1, when(comesIn, jump(chainUnleased)),
		kept(why, leaves(), isTCP(), isSYNACK())) // the lease has ended just after its SYN
	t.chains = append(t.chains, chain{name: chainUnleased, rules: rules}, keepChain(env))
}
