// Package firewall tells whether this machine's firewall closes a port. It follows a packet through the
// kernel's rules, so it needs to know nothing of the profiles, zones and services that made them. A port
// counts as closed only if every way through the rules drops the packet.
package firewall

import (
	"net/netip"
	"slices"
)

// Rules are the chains that an incoming packet meets.
type Rules struct {
	tables   []table
	unread   []string // sets whose elements are not known, as "TABLE SET"
	unlisted error
}

type table struct {
	program string // that changes it: nft, iptables, ip6tables-legacy
	family  string // ip, ip6 or inet
	name    string
	chains  map[string][]rule
	entries []entry
}

func (t table) sees(p Packet) bool { return t.family == "inet" || t.family == p.family() }

// An entry is a chain at the prerouting, input or output hook.
type entry struct {
	chain  string
	policy action
	output bool // only its exemptions from conntrack count
}

type rule struct {
	matches  []match
	action   action
	target   string // of jump and goTo
	untracks bool
	// to is where divert leads, if that is known. It has no address for another port of the same one.
	to netip.AddrPort
}

// An action is what a rule does. As bits, actions are also all that may become of a packet.
type action int

const (
	goOn action = 1 << iota
	back
	accept
	drop
	divert // to another address or port, such as a container's
	jump
	goTo
)

// A Block is where the rules drop a packet.
type Block struct {
	table table
	// path has the chains through which the packet surely goes, from the entry to its end.
	path []string
	// loading: the table's firewall is in the middle of a reload.
	loading bool
}

// Blocks reports whether the rules surely drop a packet.
func (r Rules) Blocks(p Packet) (Block, bool) {
	blocks, diverted := r.follow(p)
	if diverted || len(blocks) == 0 {
		return Block{}, false
	}
	lasting := slices.IndexFunc(blocks, func(b Block) bool { return !b.loading })
	return blocks[max(lasting, 0)], true
}

// Diverts reports whether a packet may go to another address or port, of which nothing is known.
func (r Rules) Diverts(p Packet) bool {
	_, diverted := r.follow(p)
	return diverted
}

// follow takes a packet through each entry. It has to pass all of them.
func (r Rules) follow(p Packet) (blocks []Block, diverted bool) {
	_, p.untracked = r.untracks(p)
	for _, t := range r.tables {
		if !t.sees(p) {
			continue
		}
		w := walk{table: t, packet: p, known: map[string]fate{}}
		for _, e := range t.entries {
			if e.output {
				continue
			}
			f := w.chain(e.chain)
			if f.may&back != 0 {
				f.may = f.may&^back | e.policy
			}
			diverted = diverted || f.may&divert != 0
			if f.may == drop {
				blocks = append(blocks, Block{table: t, path: f.path, loading: r.isLoading(t)})
			}
		}
	}
	return blocks, diverted
}

// A fate is what a chain may do with a packet.
type fate struct {
	may  action
	path []string
}

type walk struct {
	table  table
	packet Packet
	known  map[string]fate
}

func (w walk) chain(name string) fate {
	if f, ok := w.known[name]; ok {
		return f
	}
	w.known[name] = fate{may: accept} // the kernel refuses loops
	f, reachesEnd := fate{path: []string{name}}, true
	for _, r := range w.table.chains[name] {
		matched := allOf(r.matches...)(w.packet)
		if matched == no {
			continue
		}
		then := fate{may: r.action}
		if r.action == jump || r.action == goTo {
			then = w.chain(r.target)
		}
		if r.action == jump && then.may&back != 0 {
			then.may = then.may&^back | goOn
		}
		f.may |= then.may &^ goOn
		if matched == yes && (then.may&goOn == 0 || zoneOf(r.target) != "") {
			f.path = append(f.path, then.path...)
		}
		if matched == yes && then.may&goOn == 0 {
			reachesEnd = false
			break
		}
	}
	if reachesEnd {
		f.may |= back
	}
	w.known[name] = f
	return f
}
