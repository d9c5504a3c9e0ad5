package container

import (
	"net/netip"
	"slices"
	"strings"

	"earshot/internal/sockets"
)

// A listing is the listeners at a destination. To list TCP listeners, the kernel walks through a table for all
// connections of the machine, which takes milliseconds. So an idle container is not read again.
type listing struct {
	listeners []sockets.Listener
	activity  string // before they were read
}

// renewed reads the listeners again, unless the container has been idle. There are none if the namespace is gone.
func (l listing) renewed(n namespace, network string, at netip.AddrPort) listing {
	var activity string
	if network == "tcp" {
		activity = n.tcpActivity()
	}
	waiting := slices.ContainsFunc(l.listeners, func(s sockets.Listener) bool { return s.Queued > 0 })
	wasIdle := len(l.listeners) > 0 && !waiting
	unchanged := activity != "" && activity == l.activity
	if wasIdle && unchanged && n.current() {
		return l
	}
	all, _ := n.listeners(network, at)
	return listing{all, activity}
}

// tcpActivity changes when a connection begins, and with the number of sockets.
func (n namespace) tcpActivity() string {
	parts := []string{n.counter("tcp", netip.Addr{}, "PassiveOpens"), n.counter("tcp", netip.Addr{}, "ActiveOpens")}
	for line := range strings.Lines(readFile(n.process.Net("sockstat")) + readFile(n.process.Net("sockstat6"))) {
		fields := strings.Fields(line) // "TCP: inuse 2 …", and then figures of the whole machine
		if strings.HasPrefix(line, "TCP") && len(fields) > 2 {
			parts = append(parts, fields[2])
		}
	}
	return strings.Join(parts, " ")
}
