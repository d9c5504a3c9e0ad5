package web

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// A foreign web page can have its own name lead to this node, and then read what its visitor may
// read (DNS rebinding). But the browser sends that name. So a request has to name an address, or
// this machine by a name that no stranger can have.

// means reports whether the host of a request can mean this node. names are configured for it.
func means(host, node string, names []string) bool {
	if host == "" { // HTTP/1.0, as the health checks of proxies send it. Browsers always send a host.
		return true
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.Trim(host, "[]"))
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" || slices.Contains(names, strings.TrimSuffix(host, ".")) {
		return true
	}
	machine, _ := os.Hostname()
	machine = strings.ToLower(machine)
	short, _, _ := strings.Cut(machine, ".")
	first, domain, _ := strings.Cut(host, ".")
	switch {
	case host == "":
		return false
	case host == machine, host == node:
		return true
	}
	return (first == short || first == node) && (domain == "" || slices.Contains(searched(), domain))
}

// searched are the domains in which this machine looks for short names, so they are its own.
func searched() []string {
	data, _ := os.ReadFile("/etc/resolv.conf") // without it there are none
	all := []string{"local"}
	for line := range strings.Lines(string(data)) {
		if words := strings.Fields(strings.ToLower(line)); len(words) > 1 && (words[0] == "search" || words[0] == "domain") {
			all = append(all, words[1:]...)
		}
	}
	return all
}

// printable is a text of a client, short and without what is no part of a host name.
func printable(s string) string {
	s = strings.Map(func(r rune) rune {
		if r > ' ' && r < 0x7f {
			return r
		}
		return -1
	}, s)
	return s[:min(len(s), 100)]
}

// localAddress is where a request came in.
func localAddress(r *http.Request) string {
	if a, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		return a.String()
	}
	return "localhost"
}

// wildcardAddress returns where a request came in, if the server listens on all addresses. Then nobody
// has chosen that address.
func wildcardAddress(r *http.Request) (netip.AddrPort, bool) {
	server, _ := r.Context().Value(http.ServerContextKey).(*http.Server)
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if server == nil || local == nil {
		return netip.AddrPort{}, false
	}
	listens, err := netip.ParseAddrPort(server.Addr)
	at := local.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port()), err == nil && listens.Addr().IsUnspecified()
}
