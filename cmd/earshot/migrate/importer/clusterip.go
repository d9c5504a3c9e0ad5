package importer

import (
	"cmp"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"earshot/hashmode"
)

// clusterRule is a rule with the target CLUSTERIP.
type clusterRule struct {
	at      *line
	options map[string]string
	ports   []string // none: all
}

var assignment = regexp.MustCompile("^([A-Za-z_]\\w*)=([^`(]*)$")

// readClusterIP reads iptables commands, or what iptables-save prints.
func readClusterIP(d *draft, files []File) error {
	lines := shellSyntax().lines(files...)
	if len(lines) == 0 { // the commands of a manual stand behind a prompt
		lines = syntax{continues: true}.lines(files...)
	}
	var addresses []netip.Addr
	rules, added := map[netip.Addr][]clusterRule{}, map[netip.Addr]*line{}
	values := map[string]string{}
	for _, l := range lines {
		for len(l.words) > 1 && slices.Contains([]string{"#", "$", "sudo", "export"}, l.key()) {
			l.words = l.words[1:]
		}
		d.expand(l, values)
		target := cmp.Or(after(l, "-j"), after(l, "--jump"))
		switch m := assignment.FindStringSubmatch(l.key()); {
		case m != nil:
			values[m[1]] = m[2]
			l.use(0)
		case target == "CLUSTERIP":
			if ip, rule, ok := d.clusterRule(l); ok {
				rules[ip] = append(rules[ip], rule)
				if len(rules[ip]) == 1 {
					addresses = append(addresses, ip)
				}
			}
		case target == "SNAT":
			host, _ := cutPort(cmp.Or(after(l, "--to-source"), after(l, "--to")))
			d.routes(l, host)
		case path.Base(l.key()) != "ip":
		case l.word(1) != "" && strings.HasPrefix("address", l.word(1)) && l.word(2) == "add":
			if p, err := netip.ParsePrefix(l.word(3)); err == nil {
				added[p.Addr()] = l
			}
		default:
			d.routes(l, cmp.Or(after(l, "via"), after(l, "src")))
		}
	}
	forwarding := forwardingRules(lines, rules)
	for _, ip := range addresses {
		d.clusterService(ip, rules[ip], added[ip], forwarding[rules[ip][0].options["-i"]])
	}
	d.sweep(lines, vocabulary{}.
		harmless("not needed: it is part of the format of iptables-save", "COMMIT|*filter|*nat|*mangle|*raw|*security").
		explained("not imported: `earshot out` and `earshot in` move a node's share", "echo").
		explained("not imported: it is no CLUSTERIP rule, and stays in your firewall as it is", "iptables -A -I :INPUT :OUTPUT :FORWARD :PREROUTING :POSTROUTING"))
	return nil
}

// forwardingRules has, by interface, a rule that forwards between two interfaces with CLUSTERIP, as on an IPsec gateway.
func forwardingRules(lines []*line, rules map[netip.Addr][]clusterRule) map[string]*line {
	shared := map[string]bool{}
	for _, all := range rules {
		iface := all[0].options["-i"]
		shared[iface] = iface != ""
	}
	found := map[string]*line{}
	for _, l := range lines {
		from := cmp.Or(after(l, "-i"), after(l, "--in-interface"))
		to := cmp.Or(after(l, "-o"), after(l, "--out-interface"))
		if slices.Contains(l.words, "FORWARD") && from != to && shared[from] && shared[to] {
			found[from], found[to] = l, l
		}
	}
	return found
}

// after returns the word that follows another, or "".
func after(l *line, word string) string {
	if i := slices.Index(l.words, word); i >= 0 {
		return l.word(i + 1)
	}
	return ""
}

var (
	counters     = regexp.MustCompile(`^\[\d+:\d+\]$`)
	clusterWords = vocabulary{}.harmless("not needed: the nodes agree on their shares", "--total-nodes|--local-node|--hash-init #; --new")
)

// ruleOptions uses the known options of a rule, and returns them by their short names. The other
// options restrict the rule in some way.
func (d *draft) ruleOptions(l *line) (options map[string]string, others []string) {
	short := map[string]string{
		"-d": "-d", "--destination": "-d", "--dst": "-d", "-i": "-i", "--in-interface": "-i", "-p": "-p", "--protocol": "-p",
		"--dport": "--dport", "--dports": "--dport", "--destination-port": "--dport", "--destination-ports": "--dport",
		"-j": "-j", "--jump": "-j", "-A": "-A", "--append": "-A", "-I": "-A", "--insert": "-A", "-t": "-t", "--table": "-t",
		"--hashmode": "--hashmode", "--clustermac": "--clustermac", "--comment": "--comment",
	}
	options = map[string]string{}
	l.useOptions(0, clusterWords)
	for i := 0; i < len(l.words); i++ {
		switch w, value := l.word(i), l.word(i+1); {
		case l.isUsed(i):
		case short[w] != "":
			options[short[w]] = l.useWords(i, 2).word(i + 1)
			if short[w] == "-A" && isNumber(l.word(i+2)) {
				l.use(i + 2)
			}
		case (w == "-m" || w == "--match") && isOneOf("tcp", "udp", "sctp", "multiport", "comment")(value):
			l.useWords(i, 2)
		case i == 0 && (strings.HasPrefix(path.Base(w), "iptables") || counters.MatchString(w)), w == "-w", w == "--wait":
			l.use(i)
		case w == "!" || strings.HasPrefix(w, "-"):
			others = append(others, w)
		}
	}
	return options, others
}

// clusterRule reads one rule.
func (d *draft) clusterRule(l *line) (ip netip.Addr, rule clusterRule, ok bool) {
	options, others := d.ruleOptions(l)
	if slices.Contains(others, "-D") || slices.Contains(others, "--delete") {
		d.explain(l, "ignored: it deletes a rule")
		return ip, rule, false
	}
	ip, _, ok = d.address(l, options["-d"])
	if !ok {
		return ip, rule, false
	}
	if len(others) > 0 {
		d.refuse(l, "the rule has %s: Earshot serves all clients, and a firewall rule of its own can keep the match", clean(strings.Join(others, " and ")))
		return ip, rule, false
	}
	rule = clusterRule{at: l, options: options}
	protocol := strings.ToLower(options["-p"])
	protocol = cmp.Or(map[string]string{"6": "tcp", "17": "udp"}[protocol], protocol)
	if options["--dport"] == "" {
		if protocol != "" && protocol != "all" {
			d.note(l, clean("-p "+protocol), "the service has every protocol: name its ports if you want fewer")
		}
		return ip, rule, true
	}
	for p := range strings.SplitSeq(options["--dport"], ",") {
		if first, last, isRange := strings.Cut(p, ":"); isRange {
			p = cmp.Or(strings.TrimLeft(first, "0"), "1") + "-" + cmp.Or(last, "65535")
		}
		rule.ports = append(rule.ports, clean(protocol)+"/"+p)
	}
	if _, err := parsePorts(rule.ports); err != nil {
		d.refuse(l, "%s", clean(err.Error()))
		return ip, rule, false
	}
	return ip, rule, true
}

// clusterService makes one service of all rules for an address: they have the same MAC and hash.
// added is the command that adds the address, and forwarding a rule that routes by its interface. Both may be nil.
func (d *draft) clusterService(ip netip.Addr, rules []clusterRule, added, forwarding *line) {
	var ports []string
	for _, r := range rules {
		ports = append(ports, r.ports...)
	}
	if slices.ContainsFunc(rules, func(r clusterRule) bool { return r.ports == nil }) {
		ports = nil
	}
	s := d.add(rules[0].at, ip, ports...)
	if s == nil {
		return
	}
	for _, r := range rules {
		s.place(r.at, r.options["-i"], 0)
		if mode := r.options["--hashmode"]; mode != "" {
			s.set(r.at, "hash", quoted(mode))
		}
		for _, k := range d.clusterMAC(r.at, r.options["--clustermac"]) {
			s.set(r.at, k[0], k[1])
		}
	}
	if s.value("hash") == "" {
		s.set(s.from, "hash", string(hashmode.SourceIP))
	}
	if forwarding != nil {
		s.note(forwarding, forwarding.String(), maybeGateway)
	}
	if added != nil {
		_, length, _ := d.address(added, added.word(3))
		s.place(added, after(added, "dev"), length)
		d.explain(added, "TODO: the agent adds the address itself: do not add it at boot")
	}
}

// clusterMAC returns the key that keeps the MAC of CLUSTERIP, if Earshot can have it.
func (d *draft) clusterMAC(at *line, mac string) [][2]string {
	mac = strings.ToLower(mac)
	if strings.HasPrefix(mac, "01:00:5e:") {
		return [][2]string{{"mac", quoted(mac)}}
	}
	if mac != "" {
		d.note(at, clean(mac), "TODO: not in 01:00:5e, so Earshot takes a MAC of its own: update static ARP entries")
	}
	return nil
}
