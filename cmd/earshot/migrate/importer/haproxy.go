package importer

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

const (
	keepHAProxy     = "HAProxy does more here than spread connections over servers in this subnet: keep it, on every node. Earshot shares its address"
	replacesHAProxy = "TODO: Earshot replaces HAProxy, and its servers become the nodes. Make sure that they are in the subnet of the virtual IP and listen on it"
	haproxyKeeps    = "left to HAProxy: Earshot does not do this, so it works only while HAProxy runs"
)

// haproxy reads haproxy.cfg. Where HAProxy only spreads TCP connections, Earshot replaces it.
// Elsewhere HAProxy stays, on every node, and Earshot shares its address.
type haproxy struct {
	*draft
	words    vocabulary
	sections map[*line]*section
	backends named
	global   *line          // a line of global that is not known to be harmless
	replaced map[*line]bool // sections that Earshot makes needless
	kept     map[*line]bool // sections that HAProxy still needs
}

func readHAProxy(d *draft, files []File) error {
	h := haproxy{draft: d, words: haproxyWords(), sections: map[*line]*section{}, backends: named{}, replaced: map[*line]bool{}, kept: map[*line]bool{}}
	all := h.split(files)
	for _, l := range all {
		if l.key() == "listen" || l.key() == "frontend" {
			h.proxy(h.sections[l])
		}
	}
	for _, l := range all {
		switch {
		case l.settled:
		case h.replaced[l] && !h.kept[l], l.key() == "global" && len(h.replaced) > 0 && !d.proxies:
			d.sweep([]*line{l}, h.words)
		default:
			d.explain(l, haproxyKeeps)
		}
	}
	return nil
}

// listener is an address of a frontend, with all its ports.
type listener struct {
	at      *line
	address netip.Addr
	ports   []string
}

// proxy reads a listen or frontend section.
func (h *haproxy) proxy(front *section) {
	back := front
	if front.backend != "" {
		back = h.sections[h.backends.find(front.line, front.backend)]
	}
	if front.disabled {
		h.explain(front.line, "not imported: it is disabled")
		return
	}
	if front.isStatus() {
		return
	}
	listeners, unshared := h.listeners(front)
	if len(listeners) == 0 || back != nil && !h.spend(back.size*len(listeners)) {
		h.proxies = true
		return
	}
	obstacle := cmp.Or(h.obstacle(front, back, listeners), unshared, h.global)
	for _, l := range listeners {
		s := h.add(l.at, l.address, l.ports...)
		if s == nil {
			continue
		}
		s.name = cmp.Or(s.name, front.line.word(1))
		if obstacle == nil {
			h.replace(s, front, back)
		} else {
			h.keep(s, obstacle, back)
		}
	}
	for _, part := range []*section{front, back} {
		marks := map[bool]map[*line]bool{true: h.replaced, false: h.kept}[obstacle == nil]
		for ; part != nil && !marks[part.line]; part = part.defaults {
			marks[part.line] = true
		}
	}
}

// isStatus reports a section that only shows the state of one HAProxy. Nobody needs it shared.
func (s *section) isStatus() bool {
	return len(s.servers) == 0 && s.backend == "" && len(s.line.all("use_backend", "dispatch", "server-template")) == 0 &&
		slices.ContainsFunc(s.line.body, func(l *line) bool {
			return l.key() == "stats" || l.key() == "monitor-uri" || slices.Contains(l.words, "prometheus-exporter")
		})
}

// bindProtocols are the words before an @ for addresses that clients can reach.
func bindProtocols() map[string]string {
	return map[string]string{
		"": "tcp", "ipv4": "tcp", "ipv6": "tcp", "tcp": "tcp", "tcp4": "tcp", "tcp6": "tcp", "mptcp": "tcp", "mptcp4": "tcp", "mptcp6": "tcp",
		"udp": "udp", "udp4": "udp", "udp6": "udp", "quic4": "udp", "quic6": "udp",
	}
}

// listeners returns the addresses of a frontend that nodes can share, and a bind that has another.
func (h *haproxy) listeners(front *section) (all []*listener, other *line) {
	byAddress := map[netip.Addr]*listener{}
	protocols := bindProtocols()
	for _, b := range front.binds {
		for text := range strings.SplitSeq(b.word(1), ",") {
			family, where, found := strings.Cut(text, "@")
			if !found {
				family, where = "", text
			}
			host, port := cutPort(where)
			if protocols[family] == "" || strings.HasPrefix(where, "/") || isLocal(host) {
				other = b
				continue
			}
			ip, ok := netip.IPv4Unspecified(), true
			if host == "::" || strings.HasSuffix(family, "6") && (host == "" || host == "*") {
				ip = netip.IPv6Unspecified()
			} else if !slices.Contains([]string{"", "*", "0.0.0.0", "0"}, host) {
				ip, _, ok = h.address(b, host)
			}
			if _, err := typed.Ports([]string{"tcp/" + port}); ok && err != nil {
				h.refuse(b, "%q has no port that the import can read: write its number", clean(text))
				ok = false
			}
			if !ok {
				other = b
				continue
			}
			if byAddress[ip] == nil {
				byAddress[ip] = &listener{at: b, address: ip}
				all = append(all, byAddress[ip])
			}
			byAddress[ip].ports = append(byAddress[ip].ports, protocols[family]+"/"+typed.PortNumber(port))
		}
	}
	return all, other
}

func isLocal(host string) bool {
	return strings.HasPrefix(host, "127.") || host == "localhost" || host == "::1"
}

// obstacle returns a line that says why HAProxy has to stay, or nil if Earshot can replace it.
func (h *haproxy) obstacle(front, back *section, listeners []*listener) *line {
	if back == nil || len(back.servers) == 0 {
		return cmp.Or(front.unknown, front.line)
	}
	for _, mode := range []*line{front.mode, back.mode} {
		if mode != nil && mode.word(1) != "tcp" {
			return mode
		}
	}
	if l := cmp.Or(front.unknown, back.unknown, back.balanceObstacle()); l != nil {
		return l
	}
	var ports []string
	bound := map[string]bool{}
	for _, l := range listeners {
		ports, bound[l.address.String()] = append(ports, l.ports...), true
	}
	ports = slices.Compact(slices.Sorted(slices.Values(ports)))
	if slices.ContainsFunc(ports, func(p string) bool { return !strings.HasPrefix(p, "tcp/") }) {
		return listeners[0].at
	}
	page := health.Spec{Kind: "http", Target: back.request.page, Expect: back.request.expect}
	isData := slices.ContainsFunc(ports, isDataPort)
	for _, server := range back.servers {
		_, obstacle := back.test(server, "1")
		switch {
		case obstacle != nil:
			return obstacle
		case isLocal(server.host) || bound[server.host] || !hostName.MatchString(server.host),
			server.port != "" && !slices.Equal(ports, []string{"tcp/" + server.port}):
			return server.line
		// A single writer, which HAProxy finds by a check.
		case server.checked && back.probe.word(1) == "httpchk" && (isData || server.checkPort == "8008" || stateful.AsksForPrimary(page)):
			return back.probe
		}
	}
	if !h.canBeNodes(back.servers, listeners) {
		return back.servers[0].line
	}
	return nil
}

// canBeNodes reports whether at least two of the servers may be in the subnet of the virtual IP.
func (h *haproxy) canBeNodes(servers []haproxyServer, listeners []*listener) bool {
	if h.floats() || !h.spend(len(servers)*len(listeners)*len(h.vips)) {
		return false
	}
	var subnets []netip.Prefix
	for _, l := range listeners {
		subnets = append(subnets, h.subnetsAt(l.address)...)
	}
	near := map[string]bool{}
	for _, server := range servers {
		ip, err := netip.ParseAddr(server.host)
		unknown := err != nil || len(subnets) == 0
		if unknown || slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(ip) }) {
			near[server.host] = true
		}
	}
	return len(near) > 1
}

// subnetsAt returns the subnets of the virtual IPs that a bind covers.
func (h *haproxy) subnetsAt(bound netip.Addr) (subnets []netip.Prefix) {
	for _, v := range h.vips {
		if bound.IsUnspecified() || bound == v.address {
			subnets = append(subnets, subnetOf(v.address, v.length))
		}
	}
	if subnets == nil && !bound.IsUnspecified() {
		return []netip.Prefix{subnetOf(bound, 0)}
	}
	return subnets
}

// proxyTest tests HAProxy's own port. It does not connect if the server behind it would lock HAProxy out for that.
func proxyTest(host, port string) string {
	if (health.Spec{Kind: "tcp", Target: net.JoinHostPort(host, port)}).RisksLockout() {
		return "socket: tcp/" + port
	}
	return tcpTest(host, port)
}

// keep makes a service whose server is HAProxy itself.
func (h *haproxy) keep(s *service, obstacle *line, back *section) {
	h.proxies, s.bound = true, !s.address.IsUnspecified()
	s.note(obstacle, obstacle.String(), keepHAProxy)
	host := s.address.String() // HAProxy listens nowhere else
	if s.address.IsUnspecified() {
		host = loopback(host)
	}
	for _, p := range s.portNames() {
		if port, isTCP := strings.CutPrefix(p, "tcp/"); isTCP {
			s.setChecks(s.from, "{"+proxyTest(host, firstOf(port))+"}")
			break
		}
	}
	if back == nil {
		return
	}
	for _, l := range back.line.all("stick") {
		s.note(l, l.String(), "each HAProxy has its own stick table, and all get clients. Synchronize them with a peers section")
		if slices.Contains(l.words, "dst") || strings.HasPrefix(l.word(2), "int(") {
			s.suspectWriter("a stick table sends all clients to one server, and each HAProxy may choose another")
		}
	}
	usual := slices.DeleteFunc(slices.Clone(back.servers), func(server haproxyServer) bool { return slices.Contains(server.line.words, "backup") })
	switch hasBackup := len(usual) < len(back.servers); {
	case s.isDataStore() && (hasBackup && len(usual) <= 1 || back.balance.word(1) == "first"):
		s.suspectWriter("HAProxy sends all clients of a database to one server, and each HAProxy may choose another")
	case hasBackup:
		s.note(back.line, "", "each HAProxy decides alone when to use a backup server, and all get clients. For a moment they may differ")
	}
}

// replace makes nodes of the servers behind a service.
func (h *haproxy) replace(s *service, front, back *section) {
	s.note(front.line, "", replacesHAProxy)
	s.affinity(front.line, back.balance.word(1) == "source", "")
	port := firstOf(strings.TrimPrefix(s.ports[0].String(), "tcp/"))
	for _, server := range back.servers {
		s.realServer(server.line, server.host, server.port, server.weight)
		if test, _ := back.test(server, port); test != "" {
			s.setChecks(server.line, back.timing(server).check(test))
			s.set(server.line, "local_clients", cluster.LocalClientsRedirect)
		}
		if server.cut {
			s.set(server.line, "on_fail", "cut")
		}
	}
}

// firstOf is the first port of a range.
func firstOf(ports string) string {
	first, _, _ := strings.Cut(ports, "-")
	return first
}
