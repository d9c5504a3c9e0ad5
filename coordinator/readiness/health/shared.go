package health

import (
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
)

// ThisNode is the host name in a check that stands for the own address of the node that runs it.
const ThisNode = "this-node"

// On is the check as a node with this address runs it.
func (s Spec) On(node netip.Addr) Spec {
	if !strings.EqualFold(s.Server(), ThisNode) {
		return s
	}
	host := node.String()
	if node.Is6() {
		host = "[" + host + "]"
	}
	place := &s.Target
	if s.Kind == kindBanner {
		place = &s.Address
	}
	// A URL may have a user name before its host.
	before := 0
	if u, err := url.Parse(*place); err == nil && u.User != nil {
		before = strings.Index(*place, "@")
	}
	at := before + strings.Index(strings.ToLower((*place)[before:]), ThisNode)
	if at < before || at+len(ThisNode) > len(*place) { // it is equal only by Unicode's case folding
		return s
	}
	*place = (*place)[:at] + host + (*place)[at+len(ThisNode):]
	return s
}

// Server is the host that a network check connects to. It is empty for other checks.
func (s Spec) Server() string {
	address := s.Target
	switch s.Kind {
	case kindHTTP, kindHTTPS:
		if u, err := url.Parse(s.Target); err == nil {
			return u.Hostname()
		}
		return ""
	case kindBanner:
		address = s.Address
	case kindTCP, kindDNS:
	default:
		return ""
	}
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return strings.Trim(address, "[]")
}

// secretParameter matches a query that seems to have a password.
var secretParameter = regexp.MustCompile(`(?i)(^|&)[^=&]*(pass|pwd|secret|token|key|auth)[^=&]*=`)

// WhyLocal says why the cluster must not store a check, or is empty if it may. Whoever can change a
// service could otherwise run programs and read files on all nodes, and all nodes would keep the password.
func (s Spec) WhyLocal() string {
	switch s.Kind {
	case kindHTTP, kindHTTPS:
		if u, err := url.Parse(s.Target); err != nil || u.User != nil || secretParameter.MatchString(u.RawQuery) {
			return "has a password"
		}
	case kindTCP, kindDNS, kindBanner, kindSocket:
	case kindExec:
		return "runs a program"
	default:
		return "looks at a " + string(s.Kind)
	}
	return ""
}
