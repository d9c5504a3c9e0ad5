package health

import (
	"cmp"
	"net"
	"net/url"
)

// ServerPort is the port at Server, as in "tcp/80". It is empty for a check that does not connect.
func (s Spec) ServerPort() string {
	portIn := func(address, usual string) string {
		_, port, _ := net.SplitHostPort(address) // it may have none
		return cmp.Or(port, usual)
	}
	switch s.Kind {
	case kindHTTP, kindHTTPS:
		u, err := url.Parse(s.Target)
		if err != nil {
			return ""
		}
		usual := map[Kind]string{kindHTTP: "80", kindHTTPS: "443"}
		return "tcp/" + portIn(u.Host, usual[s.Kind])
	case kindBanner:
		return "tcp/" + portIn(s.Address, protocols()[s.Target].port)
	case kindDNS:
		return cmp.Or(s.Transport, "udp") + "/" + portIn(s.Target, "53")
	case kindTCP:
		return "tcp/" + portIn(s.Target, "")
	}
	return ""
}
