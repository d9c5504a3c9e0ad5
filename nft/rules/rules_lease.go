package rules

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// The lease is an element with a timeout in a set. Rules ask for it by a jump to the chain "lease".
// The elements are the protocols of the table, so "meta protocol @lease" asks whether the set is
// filled.
//
// Packets of the agent renew the lease in the set "lease" (see KernelLease). Transactions keep it in two other sets,
// the slots a and b, and rules use the slot that is selected. The previous release uses the same slots, so a
// lease outlasts an upgrade.

const (
	setLease = "lease"
	// setWindow has the ports from which a renewal is accepted at the moment.
	setWindow = "renew_window"
	// setSpare holds the lease for the instant in which a renewal replaces the elements of setLease.
	setSpare   = "lease_spare"
	chainRenew = "renew"
)

type slot int

const (
	slotA slot = iota
	slotB
)

func (s slot) other() slot { return 1 - s }

// lease is the set with the timeout.
func (s slot) lease() string { return [...]string{"lease_a", "lease_b"}[s] }

// selected is the set that is filled if the slot is selected.
func (s slot) selected() string { return [...]string{"slot_a", "slot_b"}[s] }

// protocols are the elements of a table's lease sets, as EtherTypes.
func protocols(f nftables.TableFamily) [][]byte {
	ip, ip6, arps := []byte{0x08, 0x00}, []byte{0x86, 0xdd}, []byte{0x08, 0x06}
	switch f {
	case arp:
		return [][]byte{arps}
	case netdev:
		return [][]byte{ip, ip6, arps}
	}
	return [][]byte{ip, ip6}
}

func slotSets() []set {
	var sets []set
	for _, s := range []slot{slotA, slotB} {
		sets = append(sets,
			set{name: s.lease(), key: nftables.TypeEtherType, timeout: true},
			set{name: s.selected(), key: nftables.TypeEtherType})
	}
	return sets
}

// The sizes of the sets that packets fill. An element takes its place until the kernel looks for expired ones, once a
// second on a busy machine. Each renewal leaves a new element in the window. In the other sets it updates the existing
// elements. The kernel's table for a set is as large as the set may become, and to look for expired elements or to list
// them, it reads the whole table.
const (
	maxRenewals = 1<<16 - 1
	maxUpdated  = 1 << 10
)

func renewedSets() []set {
	return []set{
		{name: setLease, key: nftables.TypeEtherType, timeout: true, dynamic: true, size: maxUpdated},
		{name: setSpare, key: nftables.TypeEtherType, timeout: true, dynamic: true, size: maxUpdated},
		{name: setWindow, key: nftables.TypeInetService, timeout: true, dynamic: true, size: maxRenewals, comment: "who may renew the lease now"},
	}
}

// withLease gives a table the lease. lengths are the durations to which packets can renew it. Without any, only
// transactions renew it.
func withLease(t table, lengths []time.Duration) table {
	t.sets = append(append(renewedSets(), slotSets()...), t.sets...)
	chains := []chain{leaseChain()}
	if len(lengths) > 0 {
		chains = append(chains, renewChain(t, lengths), renewalChain(t.family))
	}
	t.chains = append(t.chains, chains...)
	return t
}

// leaseChain returns to the calling chain under a lease, and drops the packet without one.
func leaseChain() chain {
	return chain{name: chainLease, rules: append(returnUnderLease(), dropped("no lease"))}
}

// returnUnderLease looks up some sets twice, because the lease may move to a set that the packet has already passed
// (see nft/DESIGN.md, "One look-up decides").
func returnUnderLease() []rule {
	renewed := when(protocolIn(setLease), back())
	in := func(s slot) rule { return when(protocolIn(s.selected()), protocolIn(s.lease()), back()) }
	return []rule{renewed, when(protocolIn(setSpare), back()), in(slotA), in(slotB), renewed, in(slotA)}
}

// renewWindow is the time for which a renewal is accepted after its first packet. The lease is
// shorter by as much.
const renewWindow = 8 * time.Millisecond

// The ports to which the agent sends its packets. A packet that renews the lease goes to the port whose number is the
// lease's length in milliseconds.
const (
	portWindow    = 1
	portReading   = 2 // this agent reads the packet queue
	shortestLease = 10 * time.Millisecond
)

// renewalLengths are the lengths to which packets can renew a lease, the longest first. There is a
// rule for each, because a rule's timeout is fixed.
func renewalLengths(lease time.Duration) []time.Duration {
	var lengths []time.Duration
	for part := time.Duration(17); part > 1; part-- {
		if l := (lease * part / 20).Truncate(time.Millisecond); l >= shortestLease {
			lengths = append(lengths, l)
		}
	}
	return lengths
}

// first is the priority before all firewalls and conntrack.
const first = nftables.ChainPriority(math.MinInt32)

// renewalChain finds the packets of the agent. It takes a raw socket, and so privileges, to send such a packet.
func renewalChain(f nftables.TableFamily) chain {
	mine := l4proto(spec.TestProtocol, fmt.Sprint(spec.TestProtocol))
	if f == netdev {
		return chain{name: "renewal", hook: &hook{name: "egress", num: *nftables.ChainHookEgress, priority: first, device: "lo"},
			rules: []rule{when(mine, goTo(chainRenew))}}
	}
	return chain{name: "renewal", hook: &hook{name: "output", num: *nftables.ChainHookOutput, priority: first},
		rules: []rule{when(mine, toLoopback(), goTo(chainRenew))}}
}

// renewChain does what a packet of the agent says, and drops it. The kernel may be paused between the look at the
// window and the renewal. So the chain looks again, and ends the lease if the window is over.
//
// An update moves the end of an element, which keeps the timeout that it was created with. The kernel
// refuses to load an element that expires later than its timeout. So a renewal that is longer than that
// replaces the elements, and the shortest lease in setSpare covers the gap. The kernel may refuse a new
// element, so the spare ones stay until the update has succeeded.
func renewChain(t table, lengths []time.Duration) chain {
	rules := []rule{when(toPort(portWindow), openWindow(), drop())}
	if slices.ContainsFunc(t.sets, func(s set) bool { return s.name == setReading }) {
		rules = append(rules, when(toPort(portReading), eachProtocol(t.family, unix.NFT_DYNSET_OP_UPDATE, setReading, spec.VerdictTimeout), drop()))
	}
	spare := lengths[len(lengths)-1]
	endLease, endSpare := eachProtocol(t.family, dynsetDelete, setLease, 0), eachProtocol(t.family, dynsetDelete, setSpare, 0)
	rules = append(rules, dropped("renewal: too late", inWindow(true)),
		when(replacing(), asksAtLeast(spare), eachProtocol(t.family, unix.NFT_DYNSET_OP_UPDATE, setSpare, spare), endLease))
	for _, l := range lengths {
		rules = append(rules, when(toPort(uint16(l.Milliseconds())), eachProtocol(t.family, unix.NFT_DYNSET_OP_UPDATE, setLease, l), endSpare))
	}
	return chain{name: chainRenew, rules: append(rules,
		when(inWindow(false), drop()),
		when(endLease, endSpare, counter(), drop()).because("renewal: stopped on its way"))}
}

// dynsetDelete is NFT_DYNSET_OP_DELETE.
const dynsetDelete = 2

func toPort(port uint16) clause {
	return clause{fmt.Sprintf("th dport %d", port), []expr.Any{
		load(expr.PayloadBaseTransportHeader, 2, 2), equal(binary.BigEndian.AppendUint16(nil, port)...),
	}}
}

// asksAtLeast matches renewals of a length or more. An agent with a shorter lease may meet the rules of the agent
// before.
func asksAtLeast(length time.Duration) clause {
	port := uint16(length.Milliseconds())
	return clause{fmt.Sprintf("th dport >= %d", port), []expr.Any{
		load(expr.PayloadBaseTransportHeader, 2, 2), &expr.Cmp{Op: expr.CmpOpGte, Register: reg, Data: []byte(portKey(port))},
	}}
}

// firstReplacingPort divides the source ports of renewals: a renewal from this port or a higher one replaces the
// lease's elements.
const firstReplacingPort = 1 << 15

func replacing() clause {
	return clause{fmt.Sprintf("th sport >= %d", firstReplacingPort), []expr.Any{
		load(expr.PayloadBaseTransportHeader, 0, 2), &expr.Cmp{Op: expr.CmpOpGte, Register: reg, Data: []byte(portKey(firstReplacingPort))},
	}}
}

// openWindow accepts renewals from the port of the packet.
func openWindow() clause {
	return clause{fmt.Sprintf("update @%s { th sport timeout %v }", setWindow, renewWindow), []expr.Any{
		load(expr.PayloadBaseTransportHeader, 0, 2),
		&expr.Dynset{SrcRegKey: reg, SetName: setWindow, Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: renewWindow},
	}}
}

// inWindow matches packets from a port that may renew the lease, or from one that may not.
func inWindow(not bool) clause {
	text := "th sport @"
	if not {
		text = "th sport != @"
	}
	return clause{text + setWindow, []expr.Any{
		load(expr.PayloadBaseTransportHeader, 0, 2), &expr.Lookup{SourceRegister: reg, SetName: setWindow, Invert: not},
	}}
}

// eachProtocol updates or deletes the elements of a set that protocolIn looks up. A rule can take
// them only from the packet, which is IPv4. The other protocols differ from that in some bits.
func eachProtocol(f nftables.TableFamily, operation uint32, set string, timeout time.Duration) clause {
	var texts []string
	var exprs []expr.Any
	for _, p := range protocols(f) {
		key := "meta protocol"
		exprs = append(exprs, &expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: reg})
		if flip := []byte{p[0] ^ 0x08, p[1]}; flip[0]|flip[1] != 0 {
			key += fmt.Sprintf(" ^ 0x%x", flip)
			exprs = append(exprs, &expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 2, Mask: []byte{0xff, 0xff}, Xor: flip})
		}
		exprs = append(exprs, &expr.Dynset{SrcRegKey: reg, SetName: set, Operation: operation, Timeout: timeout})
		if operation == dynsetDelete {
			texts = append(texts, fmt.Sprintf("delete @%s { %s }", set, key))
		} else {
			texts = append(texts, fmt.Sprintf("update @%s { %s timeout %v }", set, key, timeout))
		}
	}
	return clause{strings.Join(texts, " "), exprs}
}
