package importer

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"earshot/raftstore/cluster"
)

// endpoint is an address and port of a virtual server.
type endpoint struct {
	at   *line
	ip   netip.Addr
	port string // empty: all
}

// endpoints returns where a virtual_server is. It may name a group of addresses.
func (k *keepalived) endpoints(l *line) []endpoint {
	l.use(0)
	if l.word(1) != "group" {
		return k.endpointsAt(l, 1)
	}
	group := k.groups.find(l, l.useWords(1, 2).word(2))
	if group == nil {
		k.refuse(l, "no virtual_server_group is called %s", clean(l.word(2)))
		return nil
	}
	var all []endpoint
	for _, g := range group.useWords(0, 2).body {
		found := k.endpointsAt(g, 0)
		if !k.spend(g.size() * (len(found) + 1)) {
			break
		}
		all = append(all, found...)
	}
	return all
}

// endpointsAt reads "ADDRESS [PORT]" at the i-th word. In a group, the address may be a range.
func (k *keepalived) endpointsAt(l *line, i int) []endpoint {
	if l.word(i) == "fwmark" {
		k.refuse(l, "firewall mark %s: write which address and ports it stands for", clean(l.word(i+1)))
		return nil
	}
	text, port := l.use(i), l.use(i+1)
	if port == "0" {
		port = ""
	}
	first, last, isRange := strings.Cut(text, "-")
	if !isAddress(first) {
		first, isRange = text, false
	}
	ip, length, ok := k.address(l, first)
	if !ok {
		return nil
	}
	addresses := []netip.Addr{ip}
	switch {
	case isRange:
		if !isAddress(last) { // 192.0.2.1-10
			last = first[:strings.LastIndexAny(first, ".:")+1] + last
		}
		end, _ := netip.ParseAddr(last)
		addresses = addressRange(ip, end, mostServices)
	case length > 0 && i == 0:
		addresses = nil
	}
	if addresses == nil {
		k.refuse(l, "%s: write each address, or a range FIRST-LAST of at most %d", clean(text), mostServices)
	}
	var all []endpoint
	for _, ip := range addresses {
		all = append(all, endpoint{l, ip, port})
	}
	return all
}

// virtualServer reads a virtual_server.
func (k *keepalived) virtualServer(l *line) {
	endpoints := k.endpoints(l)
	protocol := strings.ToLower(cmp.Or(l.get(isOneOf("tcp", "udp", "sctp"), "protocol"), "tcp"))
	method := lvsMethod(l, "NAT")
	if slices.ContainsFunc(l.all("real_server"), func(r *line) bool { return lvsMethod(r, method) == "TUN" }) {
		k.refuse(l, "lb_kind TUN: %s", tunneled)
		return
	}
	size, imported := l.size(), false
	for _, e := range endpoints {
		var ports []string
		if e.port != "" {
			ports = []string{protocol + "/" + e.port}
		}
		if !k.spend(size) {
			return
		}
		if s := k.add(e.at, e.ip, ports...); s != nil {
			imported = true
			k.balance(s, l, e.port, method)
		}
	}
	if !imported && !l.settled {
		k.explain(l, "not imported: it has no address that can be shared")
	}
}

func lvsMethod(l *line, inherited string) string {
	return strings.ToUpper(cmp.Or(l.get(isOneOf("NAT", "DR", "TUN"), "lb_kind", "lvs_method"), inherited))
}

// balance gives a service what its virtual_server says.
func (k *keepalived) balance(s *service, l *line, port, method string) {
	s.direct = true
	s.note(s.from, "", onRealServers)
	if port == "" {
		s.note(s.from, "", "the virtual server had all ports of one protocol, and the service has those of every protocol")
	}
	scheduler := l.get(isScheduler, "lb_algo", "lvs_sched")
	withPort := l.flag("sh-port") || l.flag("mh-port")
	sticky := hashesSource(scheduler, withPort)
	s.hashed = sticky
	netmask := ""
	if p := l.last("persistence_timeout"); p != nil { // without a number: 6 minutes
		p.use(0)
		if isNumber(p.word(1)) {
			p.use(1)
		}
		if p.word(1) != "0" {
			sticky, netmask = true, l.get(isText, "persistence_granularity")
		}
	}
	s.affinity(l, sticky, netmask)
	for _, block := range append(l.all("real_server"), l) {
		if block.flag("inhibit_on_failure") { // the connections of a failed server stay
			s.set(block, "on_fail", cluster.OnFailDrain)
		}
	}
	if sorry := l.last("sorry_server"); sorry != nil {
		sorry.settled = true
		s.fallbackServer(sorry, sorry.word(1), sorry.String())
	}
	inherited, active := checker{port: port}.within(l), 0
	for _, r := range l.all("real_server") {
		host, own := r.useWords(0, 2).word(1), ""
		if isBetween(r.word(2), 0, 65535) {
			own = r.use(2)
		}
		weight := r.get(isNumber, "weight")
		if weight != "0" {
			active++
		}
		s.realServer(r, host, own, weight)
		s.forwarding(s.from, host, lvsMethod(r, method) == "NAT")
		c := inherited.within(r)
		c.server = host
		if isPort(own) {
			c.port = own
		}
		s.setChecks(r, k.serverChecks(s, r, c)...)
	}
	s.balancedWriter(scheduler, active, s.checks)
}
