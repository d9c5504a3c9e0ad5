package importer

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
	"earshot/raftstore/cluster"
)

// readLdirectord reads ldirectord.cf.
func readLdirectord(d *draft, files []File) error {
	for _, f := range files {
		global, virtual := splitLdirectord(f)
		defaults := map[string]string{}
		for key, valid := range inheritedKeys() {
			defaults[key] = global.get(valid, key)
		}
		for _, l := range virtual {
			d.ldirectord(l, defaults)
		}
		for _, section := range append(virtual, global) {
			for _, l := range section.all("fallback") {
				if isOneOf("gate", "masq", "ipip")(l.word(2)) {
					l.use(2)
				}
			}
		}
		d.sweep(append(global.body, virtual...), ldirectordWords())
	}
	return nil
}

// inheritedKeys are the global keys that a virtual service may override.
func inheritedKeys() map[string]func(string) bool {
	return map[string]func(string) bool{
		"checkinterval": isSeconds, "checktimeout": isSeconds, "negotiatetimeout": isSeconds, "failurecount": isCount, "checkcount": isCount,
		"fallback": isText, "quiescent": isOneOf("yes", "no"),
	}
}

// splitLdirectord returns the global lines as one block, and the virtual services. A service ends
// with the first global key that is not indented.
func splitLdirectord(f File) (global *line, virtual []*line) {
	global = &line{}
	section, inherited := global, inheritedKeys()
	for i, text := range strings.Split(f.Text, "\n") {
		key, value, _ := strings.Cut(text, "=")
		words, commented := syntax{comments: "#", midWord: true}.words(key)
		if len(words) == 0 {
			continue
		}
		words[0] = strings.ToLower(words[0])
		if slices.Contains([]string{"virtual6", "real6", "fallback6"}, words[0]) {
			words[0] = strings.TrimSuffix(words[0], "6")
		}
		if len(words) > 1 {
			words = []string{strings.Join(words, " ")} // no key
		}
		if !commented {
			words = append(words, ldirectordValue(words[0], value)...)
		}
		l := &line{file: f.Name, no: i + 1, words: words}
		switch indented := strings.TrimSpace(text[:1]) == ""; {
		case l.key() == "virtual":
			section, virtual = l, append(virtual, l)
		case !indented && inherited[l.key()] != nil:
			global.body = append(global.body, l)
		default:
			section.body, section.end = append(section.body, l), l.no
		}
	}
	return global, virtual
}

// ldirectordValue splits what follows the "=". A quoted value reaches to the last quote, and is taken
// as it is.
func ldirectordValue(key, value string) []string {
	plain := syntax{comments: "#", midWord: true}
	value = strings.TrimSpace(value)
	if last := strings.LastIndexByte(value, '"'); strings.HasPrefix(value, `"`) && last > 0 {
		if before, _, found := strings.Cut(value, "#"); found && strings.Count(before, `"`) > 1 {
			last = strings.LastIndexByte(before, '"')
		}
		rest, _ := plain.words(value[last+1:])
		return append([]string{value[1:last]}, rest...)
	}
	words, _ := plain.words(value)
	if len(words) > 0 && (key == "servicename" || key == "checkcommand") {
		return []string{strings.Join(words, " ")}
	}
	return words
}

// ldirectord reads one virtual service.
func (d *draft) ldirectord(l *line, defaults map[string]string) {
	host, port := cutPort(l.useWords(0, 2).word(1))
	if port == "" {
		d.refuse(l, "virtual=%s: write which address and ports the firewall mark stands for", clean(l.word(1)))
		return
	}
	port = typed.PortNumber(port)
	ip, _, ok := d.address(l, host)
	if !ok {
		return
	}
	protocol := strings.ToLower(cmp.Or(l.get(isOneOf("tcp", "udp"), "protocol"), map[string]string{"53": "udp"}[port], "tcp"))
	ports := []string{protocol + "/" + port}
	if port == "0" {
		ports = nil
	}
	s := d.add(l, ip, ports...)
	if s == nil {
		return
	}
	own := map[string]string{}
	for key, valid := range inheritedKeys() {
		own[key] = l.get(valid, key)
	}
	s.name, s.direct = cmp.Or(s.name, l.get(isText, "servicename")), true
	s.note(l, "", onRealServers)
	scheduler, netmask := l.get(isScheduler, "scheduler"), ""
	persistent := number(l.get(isNumber, "persistent"), 0) > 0
	if persistent {
		netmask = l.get(isText, "netmask")
	}
	s.hashed = hashesSource(scheduler, false)
	s.affinity(l, persistent || s.hashed, netmask)
	if fallback := cmp.Or(own["fallback"], defaults["fallback"]); fallback != "" {
		standby, _ := cutPort(fallback)
		s.fallbackServer(l, standby, clean("fallback="+fallback))
	}
	if onFail := map[string]string{"no": cluster.OnFailCut, "yes": cluster.OnFailDrain}[cmp.Or(own["quiescent"], defaults["quiescent"])]; onFail != "" {
		s.set(l, "on_fail", onFail)
	}
	c := newLdirectordCheck(l, s, port, protocol, own, defaults)
	active := 0
	for _, r := range l.all("real") {
		active += ldirectordServer(s, r, c)
	}
	s.ftp = s.ftp || c.service == "ftp"
	s.balancedWriter(scheduler, active, s.checks)
	if c.kind == "off" {
		s.doubt = "Not shared, because checktype=off took all its servers out of service:"
	}
}

// ldirectordServer reads real=ADDRESS[->ADDRESS][:PORT] gate|masq|ipip [WEIGHT] ["REQUEST", "RECEIVE"].
// It returns how many servers that is, without servers of weight 0.
func ldirectordServer(s *service, r *line, c ldirectordCheck) int {
	hosts, port := cutPort(r.useWords(0, 2).word(1))
	port = typed.PortNumber(port)
	i, method, weight := 2, "gate", ""
	if isOneOf("gate", "masq", "ipip")(r.word(i)) {
		method, i = r.use(i), i+1
	}
	if isNumber(r.word(i)) {
		weight, i = r.use(i), i+1
	}
	if request, found := strings.CutSuffix(r.word(i), ","); found && r.word(i+1) != "" {
		c.request, c.receive = request, r.useWords(i, 2).word(i+1)
	}
	servers := []string{hosts}
	if first, last, isRange := strings.Cut(hosts, "->"); isRange && isAddress(first) && isAddress(last) {
		if all := addressRange(netip.MustParseAddr(first), netip.MustParseAddr(last), mostNodes); all != nil && s.draft.spend(64*len(all)) {
			servers = nil
			for _, ip := range all {
				servers = append(servers, ip.String())
			}
		}
	}
	for _, host := range servers {
		s.realServer(r, host, port, weight)
		if method == "ipip" {
			s.note(r, clean(hosts), "TODO: "+tunneled)
		} else {
			s.forwarding(s.from, host, method == "masq")
		}
	}
	if s.draft.spend(len(c.request) + len(c.receive) + len(c.command) + len(c.virtualHost)) {
		s.setChecks(r, c.checks(s, loopback(servers[0]), port)...)
	}
	if weight == "0" {
		return 0
	}
	return len(servers)
}

// ldirectordWords are the keys of ldirectord(8) that are not translated.
func ldirectordWords() vocabulary {
	return vocabulary{}.
		harmless("not needed: it configures the ldirectord process", "autoreload|fork|cleanstop|readdquiescent yes|no; supervised yes|no?; logfile _").
		harmless(noDirector, "ops no").
		explained("ignored: it is a comment", "comment").
		explained("ignored: it counts only with persistent", "netmask").
		explained("TODO: the result lacks what this file has. Name it, too: earshot import FILE FILE...", "execute").
		explained("not imported: Earshot sends no mail, but the hook on_sick can (docs/config.md)", "emailalert emailalertfreq emailalertstatus emailalertfrom smtp").
		explained("not imported: a hook can run a program (docs/config.md)", "callback fallbackcommand").
		explained("not imported: `earshot out NODE` takes a node out for maintenance", "maintenancedir").
		explained("not imported: all datagrams of a flow go to one node", "ops").
		explained("not imported: the check does not use it, so it may pass where ldirectord's failed. An exec check can do more",
			"login passwd database secret request receive virtualhost httpmethod checkcommand checkport")
}
