package firewall

import (
	"net/netip"
	"strconv"
	"strings"
)

// A Redirect is a rule that gives a packet another port.
type Redirect struct {
	// To has no address if the packet keeps its own.
	To netip.AddrPort
	// Sure: the rule is for all clients.
	Sure bool
}

// Redirects lists the rules that may translate the port of a packet, in their order, up to one that surely does.
func (r Rules) Redirects(p Packet) (all []Redirect) {
	for _, t := range r.tables {
		for _, e := range t.entries {
			if t.sees(p) && !e.output {
				w := redirectWalk{table: t, packet: p, seen: map[string]answer{}}
				w.chain(e.chain, yes)
				all = append(all, w.found...)
			}
		}
	}
	return all
}

type redirectWalk struct {
	table  table
	packet Packet
	seen   map[string]answer
	found  []Redirect
}

// chain follows the rules that may match. reached says whether all clients come here. decided: none goes on behind it.
func (w *redirectWalk) chain(name string, reached answer) (decided bool) {
	if w.seen[name] >= reached { // a chain that some clients meet may come again for all
		return false
	}
	w.seen[name] = reached
	for _, r := range w.table.chains[name] {
		matched := allOf(r.matches...)(w.packet)
		if matched == no {
			continue
		}
		if r.to.Port() != 0 {
			w.found = append(w.found, Redirect{To: r.to, Sure: min(reached, matched) == yes})
		}
		ends := r.action == accept || r.action == drop || r.action == divert
		if r.action == jump || r.action == goTo {
			ends = w.chain(r.target, min(reached, matched))
		}
		if matched == yes && (ends || r.action == back || r.action == goTo) {
			return ends
		}
	}
	return false
}

// destination reads "8080", ":8080", "10.0.0.1:8080" or "[::1]:8080". A range of ports is no destination.
func destination(text string) netip.AddrPort {
	if to, err := netip.ParseAddrPort(text); err == nil {
		return to
	}
	port, _ := strconv.ParseUint(strings.TrimPrefix(text, ":"), 10, 16)
	return netip.AddrPortFrom(netip.Addr{}, uint16(port))
}
