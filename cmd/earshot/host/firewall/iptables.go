package firewall

import (
	"regexp"
	"slices"
	"strings"
)

var word = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)

// builtIn are the entries of iptables.
var builtIn = []string{"PREROUTING", "INPUT", "OUTPUT"}

// parseIPTables reads the output of iptables-save. program is iptables or one of its variants.
func parseIPTables(program, text string) (tables []table) {
	var t table
	for line := range strings.Lines(text) {
		switch w := word.FindAllString(line, -1); {
		case len(w) == 0:
		case w[0][0] == '*':
			t = table{program: program, family: "ip", name: w[0][1:], chains: map[string][]rule{}}
			if strings.HasPrefix(program, "ip6") {
				t.family = "ip6"
			}
		case t.chains == nil || len(w) == 1 && w[0] != "COMMIT":
		case w[0] == "COMMIT":
			tables = append(tables, t)
		case w[0][0] == ':':
			name := w[0][1:]
			t.chains[name] = nil
			if slices.Contains(builtIn, name) {
				t.entries = append(t.entries, entry{chain: name, policy: t.actionOf(w[1]), output: name == "OUTPUT"})
			}
		case w[0] == "-A":
			t.chains[w[1]] = append(t.chains[w[1]], t.iptablesRule(w[2:]))
		}
	}
	return tables
}

var iptablesFields = map[string]field{
	"-p": protocol, "-s": fromAddress, "-d": toAddress, "-i": inInterface, "-o": outInterface, "--ctstate": state, "--state": state,
	"--dport": toPort, "--dports": toPort, "--sport": fromPort, "--sports": fromPort, "--dst-type": toType,
}

// plainModules match only by the options that are in iptablesFields.
var plainModules = []string{"tcp", "udp", "multiport", "conntrack", "state", "comment", "addrtype"}

func (t table) iptablesRule(words []string) rule {
	r := rule{action: goOn}
	for i := 0; i+1 < len(words); i++ {
		option, value := words[i], words[i+1]
		switch f := iptablesFields[option]; {
		case option == "-j":
			r.action, r.target = t.actionOf(value), value
			r.untracks = value == "NOTRACK" || value == "CT" && slices.Contains(words[i:], "--notrack")
			if (value == "REDIRECT" || value == "DNAT") && i+3 < len(words) { // --to-ports or --to-destination
				r.to = destination(words[i+3])
			}
			return r
		case option == "--tcp-flags" && i+2 < len(words):
			r.matches = append(r.matches, negated(words[:i], synFlags(value, words[i+2])))
			i += 2
		case option == "-g":
			r.action, r.target = goTo, value
			return r
		case f != nil:
			var values []match
			for v := range strings.SplitSeq(value, ",") {
				values = append(values, f(v))
			}
			r.matches = append(r.matches, negated(words[:i], anyOf(values...)))
			i++
		case option == "--comment", option == "-m" && slices.Contains(plainModules, value):
			i++
		case option != "!":
			r.matches = append(r.matches, unknown)
		}
	}
	return r
}

// negated inverts a match if the last word before it says so.
func negated(before []string, m match) match {
	if len(before) > 0 && before[len(before)-1] == "!" {
		return not(m)
	}
	return m
}

func (t table) actionOf(target string) action {
	if _, isChain := t.chains[target]; isChain {
		return jump
	}
	switch target {
	case "ACCEPT":
		return accept
	case "DROP", "REJECT":
		return drop
	case "RETURN":
		return back
	case "DNAT", "REDIRECT", "NETMAP", "TPROXY":
		return divert
	case "LOG", "NFLOG", "MARK", "CONNMARK", "CT", "NOTRACK", "TCPMSS", "SET", "TRACE", "AUDIT":
		return goOn
	}
	return accept | goOn
}
