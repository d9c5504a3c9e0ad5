package setup

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/readiness/health"
)

// Servers log each request. So a check in their protocol runs seldom, and the silent socket check beside it finds a
// stopped or hung server. A failed request is repeated after a second, so a dead application counts within 5 s.
const (
	requestInterval = 4 * time.Second
	sessionInterval = 30 * time.Second // a session costs several log lines, and often a process
)

// A protocol is a way to ask a server whether it works.
type protocol struct {
	name string // "" if the port's protocol is unknown
	// checks are the candidates for a health check, the strictest first.
	checks []health.Spec
	// any passes on every answer in the protocol.
	any health.Spec
}

// protocolOf chooses by the port number, or by a program that speaks nothing but HTTP or SSH. A guess would put
// a garbage record into a server such as a log collector.
func protocolOf(s server, at netip.Addr) protocol {
	port := s.front.First
	target := netip.AddrPortFrom(at, s.port.First)
	banner := map[uint16]string{
		21: "ftp", 22: "ssh", 25: "smtp", 587: "smtp", 110: "pop3", 143: "imap", 3306: "mysql", 5432: "postgres", 6379: "redis",
	}[port]
	if s.program == "sshd" || s.program == "dropbear" {
		banner = "ssh"
	}
	switch {
	case port == 53:
		return dnsProtocol(target, s.port.Protocol)
	case s.port.Protocol != "tcp":
		return protocol{}
	case banner != "":
		c := health.Spec{Kind: "banner", Target: banner, Address: target.String(), Interval: sessionInterval, Timeout: 5 * time.Second}
		return protocol{name: strings.ToUpper(banner), checks: []health.Spec{c}, any: c}
	case port == 443 || port == 8443:
		return httpProtocol("https", target)
	case slices.Contains([]uint16{80, 8000, 8008, 8080, 8081, 8088, 8888}, port),
		slices.Contains([]string{"apache2", "httpd", "lighttpd"}, s.program):
		return httpProtocol("http", target)
	}
	return protocol{}
}

// httpProtocol accepts redirects, and else a server that has no page at / or wants a login. 5xx stays a
// failure: it is what a proxy answers without its backend.
func httpProtocol(scheme string, target netip.AddrPort) protocol {
	host := strings.TrimSuffix(target.String(), map[string]string{"http": ":80", "https": ":443"}[scheme])
	with := func(method, status string) health.Spec {
		return health.Spec{
			Kind: health.Kind(scheme), Target: scheme + "://" + host + "/", Method: method, Status: status, Interval: requestInterval,
			Unproved: scheme == "https", // no certificate is for this address
		}
	}
	return protocol{
		name:   strings.ToUpper(scheme),
		checks: []health.Spec{with("HEAD", "200-399"), with("", "200-399"), with("HEAD", "200-499"), with("", "200-499")},
		any:    with("HEAD", "100-599"),
	}
}

// dnsProtocol asks for localhost, which resolvers answer without their upstream servers. An
// authoritative server says NXDOMAIN or REFUSED, and so shows that it works.
func dnsProtocol(target netip.AddrPort, transport string) protocol {
	with := func(status string) health.Spec {
		c := health.Spec{Kind: "dns", Target: target.Addr().String(), Name: "localhost", Status: status, Interval: requestInterval}
		if target.Port() != 53 {
			c.Target = target.String()
		}
		if transport == "tcp" {
			c.Transport = transport
		}
		return c
	}
	return protocol{name: "DNS", checks: []health.Spec{with(""), with("0,3,5")}, any: with("0-15")}
}

// datagramFor is a request that every server on a UDP port answers, or nil if there is none.
func datagramFor(port uint16) []byte {
	switch port {
	case 53: // a header with one question and recursion desired, then "localhost IN A"
		return []byte("\xea\x45\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00" + "\x09localhost\x00\x00\x01\x00\x01")
	case 123: // NTP version 4, client mode, with a transmit time
		return slices.Concat([]byte{4<<3 | 3}, make([]byte, 46), []byte{1})
	}
	return nil
}
