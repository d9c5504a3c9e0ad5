package importer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// ldirectordCheck is how ldirectord tests the servers of a virtual service.
type ldirectordCheck struct {
	timing
	kind, service            string
	protocol, virtualPort    string
	port                     string // checkport
	request, receive, method string
	virtualHost, command     string
}

// ldirectordServices are the values of service, by the ports that have them as their default.
func ldirectordServices() map[string]string {
	return map[string]string{
		"21": "ftp", "25": "smtp", "53": "dns", "80": "http", "110": "pop", "119": "nntp", "143": "imap", "389": "ldap", "443": "https",
		"587": "submission", "636": "ldaps", "993": "imaps", "995": "pops", "1521": "oracle", "1812": "radius", "3128": "http_proxy",
		"3306": "mysql", "5060": "sip", "5432": "pgsql",
	}
}

// usualPort is the port of a value of service, or "".
func usualPort(service string) string {
	for port, name := range ldirectordServices() {
		if name == service {
			return port
		}
	}
	return ""
}

// newLdirectordCheck reads the check of a virtual service. It uses only the keys that it translates.
func newLdirectordCheck(l *line, s *service, port, protocol string, own, defaults map[string]string) ldirectordCheck {
	c := ldirectordCheck{protocol: protocol, virtualPort: port}
	isKind := isOneOf("negotiate", "connect", "ping", "off", "on", "external", "external-perl")
	c.kind = l.get(func(v string) bool { return isKind(v) || isNumber(v) }, "checktype")
	if !isKind(c.kind) {
		c.kind = "negotiate" // a number mixes it with connect
	}
	isService := func(v string) bool { return usualPort(v) != "" || v == "none" || v == "simpletcp" }
	c.service = cmp.Or(l.get(isService, "service"), ldirectordServices()[port], "none")
	c.port = l.get(isPort, "checkport")
	// Each timeout is the default of the other, first in the service and then globally.
	first, second, fallback := "checktimeout", "negotiatetimeout", "5"
	if c.kind == "negotiate" {
		first, second, fallback = second, first, "30"
	}
	c.timing = timing{
		interval: cmp.Or(duration(cmp.Or(own["checkinterval"], defaults["checkinterval"]), "s"), 10*time.Second),
		timeout:  duration(cmp.Or(own[first], own[second], defaults[first], defaults[second], fallback), "s"),
		fall:     number(cmp.Or(own["failurecount"], defaults["failurecount"], own["checkcount"], defaults["checkcount"]), 1), rise: 1,
	}
	switch {
	case c.kind == "external":
		c.command = cmp.Or(l.get(isText, "checkcommand"), "/bin/true")
		s.note(l, clean(c.command), scriptCheck)
	case c.kind != "negotiate":
	case c.service == "http" || c.service == "https":
		c.virtualHost, c.method = l.get(isText, "virtualhost"), strings.ToUpper(l.get(isOneOf("GET", "HEAD"), "httpmethod"))
		fallthrough
	case c.service == "dns":
		c.request, c.receive = l.get(isText, "request"), l.get(isText, "receive")
	}
	return c
}

// checks returns the check of one real server, or none.
func (c ldirectordCheck) checks(s *service, host, serverPort string) []string {
	if !isPort(serverPort) {
		serverPort = c.virtualPort
	}
	port := cmp.Or(c.port, serverPort)
	if !isPort(port) {
		port = usualPort(c.service)
	}
	banner := map[string]string{"ftp": "ftp", "imap": "imap", "smtp": "smtp", "submission": "smtp", "mysql": "mysql", "pop": "pop3", "pgsql": "postgres"}[c.service]
	test := ""
	switch negotiates := c.kind == "negotiate" && c.service != "none"; {
	case c.kind == "external": // it gets the virtual and the real address, each with its port
		test = execTest(fmt.Sprintf("%s %s %s %s %s", c.command, s.address, c.virtualPort, host, serverPort))
	case port == "":
	case negotiates && (c.service == "http" || c.service == "https"):
		test = httpTest(c.service, host, port, c.request) + option("host", c.virtualHost) + option("method", c.method) + ", redirects: true" + expectPattern(c.receive)
	case negotiates && c.service == "dns":
		test = c.dnsTest(host, port)
	case negotiates && banner != "":
		test = bannerTest(banner, host, port)
	case c.protocol != "tcp":
	case negotiates:
		s.note(s.from, "service="+c.service, weakerCheck)
		fallthrough
	case c.kind == "connect":
		test = tcpTest(host, port)
	}
	if test == "" {
		return nil
	}
	return []string{c.check(test)}
}

// dnsTest asks for the address of a name, or for the name of an address.
func (c ldirectordCheck) dnsTest(host, port string) string {
	name, options := strings.TrimPrefix(c.request, "/"), ""
	if name == "" {
		return ""
	}
	if ip, err := netip.ParseAddr(name); err == nil && ip.Is4() {
		parts := strings.Split(name, ".")
		slices.Reverse(parts)
		name, options = strings.Join(parts, ".")+".in-addr.arpa", option("type", "PTR")
	}
	if c.protocol == "tcp" {
		options += option("transport", "tcp")
	}
	// ldirectord matches the value alone, and Earshot whole records, one on each line.
	pattern := c.receive
	if rest, anchored := strings.CutPrefix(pattern, "^"); anchored {
		pattern = `\s` + rest
	}
	if rest, anchored := strings.CutSuffix(pattern, "$"); anchored {
		pattern = "(?m)" + rest + `\.?$`
	}
	return dnsTest(host, port, name) + options + expectPattern(pattern)
}

func expectPattern(pattern string) string {
	if pattern == "" {
		return ""
	}
	return option("expect", "/"+pattern+"/")
}
