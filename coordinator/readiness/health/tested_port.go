package health

import (
	"cmp"
	"net"
	"net/url"
)

// Port is the port that a check tests, as in "tcp/80". It is empty for a check of a program, a process or a file.
func (s Spec) Port() string {
	switch s.Kind {
	case kindSocket:
		return s.Target
	case kindHTTP:
		return "tcp/" + cmp.Or(portOfURL(s.Target), "80")
	case kindHTTPS:
		return "tcp/" + cmp.Or(portOfURL(s.Target), "443")
	case kindTCP:
		return "tcp/" + portOfAddress(s.Target)
	case kindDNS:
		return cmp.Or(s.Transport, "udp") + "/" + cmp.Or(portOfAddress(s.Target), "53")
	case kindBanner:
		return "tcp/" + cmp.Or(portOfAddress(s.Address), protocols()[s.Target].port)
	}
	return ""
}

func portOfURL(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Port()
}

func portOfAddress(address string) string {
	_, port, _ := net.SplitHostPort(address) // it may have none
	return port
}
