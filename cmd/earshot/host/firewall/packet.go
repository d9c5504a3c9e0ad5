package firewall

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"earshot/hashmode"
)

// A Packet is the first one of a flow to this machine.
type Packet struct {
	From      netip.Prefix // any of its hosts
	NotFrom   []netip.Addr // but none of these, and not this machine
	To        netip.Addr
	Ports     hashmode.Ports // any of them
	Interface string         // "" for any but loopback

	reply     bool // it is the reply to that packet
	open      bool // it is a later segment of that connection
	untracked bool // conntrack may not see it
}

func (p Packet) family() string {
	if p.To.Is4() {
		return "ip"
	}
	return "ip6"
}

// An answer says whether a rule matches. What this package does not understand may match.
type answer int

const (
	no answer = iota
	maybe
	yes
)

type match func(Packet) answer

func sure(b bool) answer {
	if b {
		return yes
	}
	return no
}

func unknown(Packet) answer { return maybe }
func never(Packet) answer   { return no }

func not(m match) match { return func(p Packet) answer { return yes - m(p) } }

func allOf(matches ...match) match {
	return func(p Packet) answer {
		a := yes
		for _, m := range matches {
			a = min(a, m(p))
		}
		return a
	}
}

func anyOf(matches ...match) match {
	return func(p Packet) answer {
		a := no
		for _, m := range matches {
			a = max(a, m(p))
		}
		return a
	}
}

// A field compares a part of a packet with a value as iptables writes it.
type field func(value string) match

func protocol(name string) match {
	number := map[string]string{"tcp": "6", "udp": "17"}
	return func(p Packet) answer { return sure(name == p.Ports.Protocol || name == number[p.Ports.Protocol]) }
}

func family(name string) match {
	name = strings.NewReplacer("ipv4", "ip", "ipv6", "ip6").Replace(name)
	return func(p Packet) answer { return sure(name == p.family()) }
}

func inInterface(name string) match {
	start, open := strings.CutSuffix(name, "+")
	return func(p Packet) answer {
		if p.Interface == "" && name != "lo" {
			return maybe
		}
		return sure(p.Interface == name || open && strings.HasPrefix(p.Interface, start))
	}
}

func outInterface(name string) match { return byDirection(unknown, inInterface(name)) }

func state(name string) match {
	return func(p Packet) answer {
		if p.open && !p.untracked {
			return sure(strings.EqualFold(name, "established"))
		}
		notFirst := p.reply || p.open
		trackingDecides := strings.EqualFold(name, "untracked") || p.untracked && strings.EqualFold(name, "new")
		if notFirst || trackingDecides {
			return maybe
		}
		return sure(strings.EqualFold(name, "new"))
	}
}

// synFlags compares some flags of a SYN with those that must be set. Both are lists of names in any notation.
func synFlags(mask, set string) match {
	names := func(list string) []string {
		return strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return r < 'a' || r > 'z' })
	}
	justSYN := slices.Contains(names(mask), "syn") && slices.Equal(names(set), []string{"syn"})
	return func(p Packet) answer {
		if justSYN && !p.reply && !p.open {
			return yes
		}
		return maybe
	}
}

// byDirection is one match for the packet, and another for its reply.
func byDirection(in, out match) match {
	return func(p Packet) answer {
		if p.reply {
			return out(p)
		}
		return in(p)
	}
}

func toPort(value string) match   { return byDirection(serverPort(value), clientPort(value)) }
func fromPort(value string) match { return byDirection(clientPort(value), serverPort(value)) }

func serverPort(value string) match {
	return func(p Packet) answer { return portsIn(p.Ports.First, p.Ports.Last, value) }
}

// reservedSources are the ports below 1024 from which UDP clients send, by the server's port.
var reservedSources = map[uint16][]uint16{67: {67, 68}, 123: {123}, 137: {137}, 138: {138}, 500: {500}, 514: {514}, 547: {546, 547}}

func clientPort(value string) match {
	return func(p Packet) answer {
		usual := portsIn(1024, 65535, value)
		differs := func(port uint16) bool { return portsIn(port, port, value) != usual }
		if p.Ports.Protocol == "udp" && slices.ContainsFunc(reservedSources[p.Ports.First], differs) {
			return maybe
		}
		return usual
	}
}

// portsIn compares some ports with "80" or "8000:8999".
func portsIn(first, last uint16, value string) answer {
	from, to, isRange := strings.Cut(value, ":")
	if !isRange {
		to = from
	}
	low, err1 := strconv.Atoi(from)
	high, err2 := strconv.Atoi(to)
	switch {
	case err1 != nil || err2 != nil:
		return maybe
	case int(last) < low || high < int(first):
		return no
	case low <= int(first) && int(last) <= high:
		return yes
	}
	return maybe
}

// toType compares the kind of the destination. Only "local" is known, because a firewall may be read for an address that
// the machine does not have yet.
func toType(name string) match {
	if strings.EqualFold(name, "local") {
		return byDirection(allOf(), unknown)
	}
	return unknown
}

func toAddress(value string) match   { return byDirection(serverAddress(value), clientAddress(value)) }
func fromAddress(value string) match { return byDirection(clientAddress(value), serverAddress(value)) }

func serverAddress(value string) match {
	return func(p Packet) answer { return hostsIn(netip.PrefixFrom(p.To, p.To.BitLen()), nil, value) }
}

func clientAddress(value string) match {
	return func(p Packet) answer { return hostsIn(p.From, p.NotFrom, value) }
}

// hostsIn compares some hosts with an address or a network.
func hostsIn(hosts netip.Prefix, except []netip.Addr, value string) answer {
	network, err := netip.ParsePrefix(value)
	if ip, notOne := netip.ParseAddr(value); notOne == nil {
		network, err = ip.Prefix(ip.BitLen())
	}
	switch {
	case err != nil:
		return maybe
	case network.Bits() <= hosts.Bits() && network.Overlaps(hosts):
		return yes
	case !network.Overlaps(hosts), network.Addr().IsLoopback(), network.IsSingleIP() && slices.Contains(except, network.Addr()):
		return no
	}
	return maybe
}
