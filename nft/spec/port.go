package spec

import (
	"fmt"
	"slices"

	"earshot/hashmode"
)

// A Port is a port of a transport protocol, or several in a row. Of ESP and GRE it is the whole protocol.
type Port struct {
	Protocol Protocol
	Number   uint16
	Last     uint16 // of several; 0 means one
}

// End is the last port.
func (p Port) End() uint16 { return max(p.Number, p.Last) }

// Meets reports whether two have a port in common.
func (p Port) Meets(q Port) bool {
	return p.Protocol == q.Protocol && p.Number <= q.End() && q.Number <= p.End()
}

// String returns the port as the config has it: tcp/80 or tcp/8000-8999.
func (p Port) String() string {
	if p.Protocol.Portless() {
		return p.Protocol.String()
	}
	return hashmode.Ports{Protocol: p.Protocol.String(), First: p.Number, Last: p.End()}.String()
}

// ParsePort reads a port such as tcp/80, tcp/8000-8999 or esp.
func ParsePort(text string) (Port, error) {
	for _, p := range []Protocol{ESP, GRE} {
		if text == p.String() {
			return Port{Protocol: p}, nil
		}
	}
	named, ok := hashmode.ParsePorts(text)
	i := slices.IndexFunc(protocolsWithPorts(), func(p Protocol) bool { return p.String() == named.Protocol })
	if i < 0 || !ok {
		return Port{}, fmt.Errorf("%w: port %q (write it as in tcp/80 or tcp/8000-8999)", errInvalid, text)
	}
	p := Port{Protocol: protocolsWithPorts()[i], Number: named.First}
	if named.Last > named.First {
		p.Last = named.Last
	}
	return p, nil
}

// A Protocol is an IP protocol.
type Protocol uint8

// The protocols with ports. All of them have the ports in the first four bytes of the header.
const (
	TCP     Protocol = 6
	UDP     Protocol = 17
	DCCP    Protocol = 33
	SCTP    Protocol = 132
	UDPLite Protocol = 136
)

// The protocols without ports that a service can name.
const (
	GRE Protocol = 47
	ESP Protocol = 50
)

// Portless reports whether a service can name the protocol as a whole.
func (p Protocol) Portless() bool { return p == ESP || p == GRE }

func protocolsWithPorts() []Protocol { return []Protocol{TCP, UDP, DCCP, SCTP, UDPLite} }

// HasPorts reports whether a service can name ports of the protocol.
func (p Protocol) HasPorts() bool { return slices.Contains(protocolsWithPorts(), p) }

// String returns the name that the config has.
func (p Protocol) String() string {
	switch p {
	case TCP:
		return "tcp"
	case UDP:
		return "udp"
	case DCCP:
		return "dccp"
	case SCTP:
		return "sctp"
	case UDPLite:
		return "udplite"
	case ESP:
		return "esp"
	case GRE:
		return "gre"
	}
	return "unknown"
}
