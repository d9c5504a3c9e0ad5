package rules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/nft/spec"
)

// A table is one of our tables as it is to be in the kernel, but for the elements that change.
type table struct {
	family   nftables.TableFamily
	timeouts timeouts // of the object that setEndedTimeouts names, if any
	udp      []int    // seconds of the objects that setUDPTimeout names
	sets     []set
	chains   []chain
}

type set struct {
	name    string
	key     nftables.SetDatatype
	typeof  *typeof   // of the key, if its type has no name
	chains  bool      // a map: each element says where packets go on
	states  bool      // a map: each element has a state
	macs    bool      // a map: each element has the MAC of a node
	ranges  bool      // elements begin and end ranges
	timeout bool      // elements expire
	dynamic bool      // packets fill it
	counter bool      // each element counts its look-ups
	size    int       // most elements, or 0
	fixed   []element // those that stay as long as the services do
	comment string    // for the golden files; the kernel does not get it
}

// values is the type of a map's values, or nil.
func (s set) values() *typeof {
	switch {
	case s.states:
		return typeofPriority()
	case s.macs:
		return typeofMAC()
	}
	return nil
}

func (s set) isMap() bool { return s.chains || s.states || s.macs }

type element struct {
	key       string
	endsRange bool   // the key is the first one after a range
	chain     string // of a map: the packet goes on there
}

// A chain without a hook is reached only from other chains.
type chain struct {
	name  string
	hook  *hook
	rules []rule
	nat   bool // its hook sees only the first packet of a flow, and may translate it
	// encoded are the rules for a comparison: see encode.
	encoded []string
}

type hook struct {
	name     string
	num      nftables.ChainHook
	priority nftables.ChainPriority
	device   string
}

type rule struct {
	clauses []clause
	comment string
}

// when makes a rule of clauses.
func when(clauses ...clause) rule { return rule{clauses: clauses} }

// because adds a comment, which nft lists.
func (r rule) because(comment string) rule {
	r.comment = comment
	return r
}

// dropped is a rule that counts and drops packets.
func dropped(comment string, clauses ...clause) rule {
	return when(append(clauses, counter(), drop())...).because(comment)
}

// text is the rule as nft writes it.
func (r rule) text() string {
	var words []string
	for _, c := range r.clauses {
		words = append(words, c.text)
	}
	if r.comment != "" {
		words = append(words, fmt.Sprintf("comment %q", r.comment))
	}
	return strings.Join(words, " ")
}

func (r rule) exprs() []expr.Any {
	var all []expr.Any
	for _, c := range r.clauses {
		all = append(all, c.exprs...)
	}
	return all
}

// environment is what the rules need to know of the node.
type environment struct {
	queue    spec.QueueKind  // the kind that the kernel has
	keepSYNs int             // how many SYNs a second are kept for a failover (K2); 0 for none
	egress   bool            // rules are also needed where frames leave an interface
	log      bool            // the agent can read what rules log
	sample   bool            // the kernel can sample handshakes
	lease    time.Duration   // the usual length of a lease
	renewals []time.Duration // lengths to which packets can renew the lease
	timeouts timeouts        // of connections in conntrack, or nil
	filling  map[string]bool // services whose sets do not have all buckets yet

	links       map[string]spec.RelayLink // of the interfaces that relay
	bridges     []string                  // among the services' interfaces
	cannotRelay bool                      // the kernel lacks what sends frames on
	cannotWrite bool                      // into packets; only one active node can do without
}

// render makes the tables for a ruleset.
func render(rs spec.Ruleset, env environment) ([]table, error) {
	if err := rs.Check(); err != nil {
		return nil, err
	}
	all, err := spec.Addresses(rs.Services)
	if err != nil {
		return nil, err
	}
	if !rs.QueuePackets {
		env.queue = spec.QueueNone
	}
	if env.queue != spec.QueueNone {
		env.keepSYNs = rs.KeepSYNs
	}
	packets := withLease(inetTable(all, env), env.renewals)
	packets.keepUnleased(all, env)
	return []table{withLease(netdevTable(all, env), env.renewals), packets, arpTable(all, env)}, nil
}

// hook adds a chain at a hook.
func (t *table) hook(name string, at hook, rules []rule) {
	t.chains = append(t.chains, chain{name: name, hook: &at, rules: rules})
}

// leaveOut removes the hooks on interfaces that do not exist.
func leaveOut(tables []table, missing map[string]error) {
	for i, t := range tables {
		tables[i].chains = slices.DeleteFunc(t.chains, func(ch chain) bool { return ch.hook != nil && missing[ch.hook.device] != nil })
	}
}

func bucketSet(name string, s spec.Service, comment string) set {
	return ofType(typeofBucket(), set{name: name, size: s.Hash.Buckets, comment: comment})
}

func heardSet(s spec.Service) set { return quickSet(setHeard(s.Name), s, "all but foreign") }

func ownSet(s spec.Service) set {
	return quickSet(setOwn(s.Name), s, "of which everything may leave")
}

// quickSet is a set of buckets on the fast path, which most packets look up.
func quickSet(name string, s spec.Service, comment string) set {
	quick := bucketSet(name, s, comment)
	if inBitmap(s) {
		quick = ofType(typeofZone(), quick)
		quick.size = 0 // as 0.8.0 has it, so that an upgrade keeps the set
	}
	return quick
}

func stateMap(s spec.Service) set {
	m := bucketSet(mapStates(s.Name), s, "the state of each bucket; the others are of other nodes")
	m.states = true
	return m
}

// fixedSets tell kinds of packets apart.
func fixedSets() []set {
	return []set{
		// Destination unreachable, source quench, time exceeded, parameter problem.
		{name: setICMPError, key: nftables.TypeICMPType, fixed: numbers(3, 4, 11, 12), comment: "routers send these, so their source says nothing"},
		// Destination unreachable, packet too big, time exceeded, parameter problem.
		{name: setICMP6Error, key: nftables.TypeICMP6Type, fixed: numbers(1, 2, 3, 4), comment: "the same of IPv6"},
		{name: setNeighbour, key: nftables.TypeICMP6Type, fixed: numbers(133, 134, 135, 136, 137), comment: "neighbour discovery, which every node needs"},
		{name: setPorted, key: nftables.TypeInetProto, fixed: numbers(byte(spec.TCP), byte(spec.UDP), byte(spec.DCCP), byte(spec.SCTP), byte(spec.UDPLite)), comment: "have ports"},
	}
}

// numbers are elements of one byte.
func numbers(all ...byte) []element {
	var elements []element
	for _, n := range all {
		elements = append(elements, element{key: string([]byte{n})})
	}
	return elements
}

func isNote(name string) bool {
	return slices.ContainsFunc(noteSets(), func(s set) bool { return s.name == name })
}

// noteSets have only notes: no rule looks them up.
func noteSets() []set {
	return []set{
		{name: setIndex, key: concatenated(nftables.TypeMark, nftables.TypeMark), comment: "the map's index, high . low"},
		{name: setShared, key: nftables.TypeIPAddr, comment: "what flush removes"},
		{name: setShared6, key: nftables.TypeIP6Addr, comment: "what flush removes"},
		{name: setUndoByFlush, key: nftables.TypeIFName, comment: "what flush sets back"},
	}
}

func concatenated(types ...nftables.SetDatatype) nftables.SetDatatype {
	key, err := nftables.ConcatSetType(types...)
	if err != nil {
		panic(err) // up to five types are a valid concatenation
	}
	return key
}
