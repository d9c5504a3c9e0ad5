package firewall

// untracks finds a rule that exempts a packet or its reply from conntrack, whichever host the client is. One for
// some hosts, such as a proxy's backends, is harmless.
func (r Rules) untracks(p Packet) (Block, bool) {
	for _, t := range r.tables {
		if !t.sees(p) {
			continue
		}
		for _, e := range t.entries {
			p.reply = e.output
			chain, _ := t.untrackingChain(e.chain, p, map[string]bool{})
			if chain != "" {
				return Block{table: t, path: []string{chain}}, true
			}
		}
	}
	return Block{}, false
}

// untrackingChain follows the rules that surely match, and returns the chain in which one exempts the packet.
// decided: the packet has got its verdict.
func (t table) untrackingChain(name string, p Packet, seen map[string]bool) (chain string, decided bool) {
	if seen[name] {
		return "", false
	}
	seen[name] = true
	for _, r := range t.chains[name] {
		if allOf(r.matches...)(p) != yes {
			continue
		}
		if r.untracks {
			return name, true
		}
		switch r.action {
		case accept, drop:
			return "", true
		case back:
			return "", false
		case jump, goTo:
			chain, decided = t.untrackingChain(r.target, p, seen)
			if decided || r.action == goTo {
				return chain, decided
			}
		}
	}
	return "", false
}
