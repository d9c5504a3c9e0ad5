package rules

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// Clauses about ICMP, ARP and neighbour discovery.

func icmpName(v6 bool) string {
	if v6 {
		return "icmpv6"
	}
	return "icmp"
}

func icmpTypeIn(v6 bool, set string) clause {
	return icmpType(v6, "@"+set, &expr.Lookup{SourceRegister: reg, SetName: set})
}

// icmpType compares the type of a message.
func icmpType(v6 bool, text string, compare expr.Any) clause {
	return clause{icmpName(v6) + " type " + text, append(isICMP(v6).exprs, load(expr.PayloadBaseTransportHeader, 0, 1), compare)}
}

// isIGMP matches the messages about members of IPv4 groups.
func isIGMP() clause {
	return clause{"ip protocol igmp", []expr.Any{headerProtocol(false).load, equal(unix.IPPROTO_IGMP)}}
}

// isMLDQuery matches the query for members of IPv6 groups.
func isMLDQuery() clause {
	return icmpType(true, "mld-listener-query", equal(byte(ipv6.ICMPTypeMulticastListenerQuery)))
}

// isAdvertisement matches a neighbour advertisement.
func isAdvertisement() clause {
	return icmpType(true, "nd-neighbor-advert", equal(byte(ipv6.ICMPTypeNeighborAdvertisement)))
}

// icmpError matches the ICMP messages that routers send about a packet of the node.
func icmpError(v6 bool) clause {
	if v6 {
		return icmpTypeIn(v6, setICMP6Error)
	}
	return icmpTypeIn(v6, setICMPError)
}

// neighbour matches neighbour discovery.
func neighbour() clause { return icmpTypeIn(true, setNeighbour) }

func arpSource(a netip.Addr) clause {
	return clause{"arp saddr ip " + a.String(), []expr.Any{load(expr.PayloadBaseNetworkHeader, 14, 4), equal(a.AsSlice()...)}}
}

func setARPSource(mac net.HardwareAddr) clause {
	return clause{"arp saddr ether set " + mac.String(), []expr.Any{
		&expr.Immediate{Register: reg, Data: mac},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: 8, Len: 6},
	}}
}

// Neighbour solicitations and advertisements have the target address at offset 8 of the ICMPv6
// message, and the first option at 24 with its MAC at 26.
const (
	solicitation  = 135
	advertisement = 136
	sourceMAC     = 1 // option of a solicitation
	targetMAC     = 2 // option of an advertisement
)

// neighbourMessage matches a solicitation or advertisement that has a MAC in its first option.
// about is its target, if that matters. nft 1.0.6 has no word for the target.
func neighbourMessage(kind, option byte, about netip.Addr) clause {
	names := map[byte]string{solicitation: "nd-neighbor-solicit", advertisement: "nd-neighbor-advert"}
	c := clause{"icmpv6 type " + names[kind], []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg},
		equal(unix.IPPROTO_ICMPV6),
		load(expr.PayloadBaseTransportHeader, 0, 1),
		equal(kind),
	}}
	if about.IsValid() {
		c.text += fmt.Sprintf(" @th,64,128 0x%x", about.AsSlice())
		c.exprs = append(c.exprs, load(expr.PayloadBaseTransportHeader, 8, 16), equal(about.AsSlice()...))
	}
	c.text += fmt.Sprintf(" @th,192,16 0x%02x01", option)
	c.exprs = append(c.exprs, load(expr.PayloadBaseTransportHeader, 24, 2), equal(option, 1))
	return c
}

// hasNeighbourMAC compares the MAC in the first option.
func hasNeighbourMAC(mac net.HardwareAddr) clause {
	return clause{fmt.Sprintf("@th,208,48 0x%x", []byte(mac)), []expr.Any{load(expr.PayloadBaseTransportHeader, 26, 6), equal(mac...)}}
}

// setNeighbourMAC writes the MAC of the first option, and corrects the checksum, which the nft
// program would not do.
func setNeighbourMAC(mac net.HardwareAddr) clause {
	return clause{fmt.Sprintf("@th,208,48 set 0x%x", []byte(mac)), []expr.Any{
		&expr.Immediate{Register: reg, Data: mac},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 26, Len: 6,
			CsumType: expr.CsumTypeInet, CsumOffset: 2,
		},
	}}
}
