package config

import (
	"net"
	"net/netip"
	"strings"
)

// defaultHTTPPort is the port of the status page and the metrics.
const defaultHTTPPort = "7441"

// http reads "127.0.0.1:7441", "eth1:7441", or ":7441" for every address of the machine.
func (v value) http() string {
	text := v.text()
	if text == "" || text == "off" {
		return ""
	}
	const forms = "write 127.0.0.1:7441, an interface such as eth1:7441, or :7441 for every address"
	everywhere := strings.HasPrefix(text, ":") && !strings.HasPrefix(text, "::")
	if everywhere {
		text = "0.0.0.0" + text
	}
	host, port, err := splitHostPort(text, defaultHTTPPort)
	if err != nil {
		v.advise(forms, "%v", err)
		return ""
	}
	if everywhere {
		host = "" // of IPv6, too
	}
	ip, err := netip.ParseAddr(host)
	switch {
	case err == nil && ip.IsMulticast():
		v.advise(forms, "%s is a multicast address, not an address of this machine", host)
	case err != nil && !everywhere && checkInterface(host) != nil:
		v.advise(forms, "%q is neither an address nor an interface", host)
	}
	return v.is(net.JoinHostPort(host, port))
}

// ResolveHTTP returns the address of the status page and the metrics, as ResolveListen does.
func (c Config) ResolveHTTP() (string, error) {
	return c.resolve("http", c.follow(c.HTTP, netip.IPv4Unspecified()), anyVersion) // it may be in another network than the peers
}
