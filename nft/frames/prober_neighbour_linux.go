package frames

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/ndp"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
)

// advertise announces the address to all hosts.
func (p prober) advertise() error {
	return p.sendNeighbour(p.Addr, netip.IPv6LinkLocalAllNodes(), &ndp.NeighborAdvertisement{
		Override:      true,
		TargetAddress: p.Addr,
		Options:       []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: p.MAC}},
	})
}

// solicit sends the probe of duplicate address detection (RFC 4862).
func (p prober) solicit() error {
	group, err := ndp.SolicitedNodeMulticast(p.Addr)
	if err != nil {
		return err
	}
	return p.sendNeighbour(netip.IPv6Unspecified(), group, &ndp.NeighborSolicitation{TargetAddress: p.Addr})
}

// solicitFrom asks as a kernel with this address and MAC would.
func (p prober) solicitFrom(from netip.Addr, mac net.HardwareAddr) error {
	group, err := ndp.SolicitedNodeMulticast(p.Addr)
	if err != nil {
		return err
	}
	return p.sendNeighbour(from, group, p.solicitation(mac))
}

// solicitAll probes a virtual IP. OVN hands that address to any node that solicits it at its own group, so this goes to
// all hosts. They accept that only with a sender's address (RFC 4861, 7.1.1).
func (p prober) solicitAll(from netip.Addr) error {
	if !from.IsValid() {
		return p.solicit()
	}
	return p.sendNeighbour(from, netip.IPv6LinkLocalAllNodes(), p.solicitation(p.ifi.HardwareAddr))
}

func (p prober) solicitation(sender net.HardwareAddr) ndp.Message {
	return &ndp.NeighborSolicitation{
		TargetAddress: p.Addr, Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: sender}},
	}
}

func (p prober) sendNeighbour(from, group netip.Addr, m ndp.Message) error {
	message, err := ndp.MarshalMessageChecksum(m, from, group)
	if err != nil {
		return err
	}
	b := group.As16()
	to := net.HardwareAddr{0x33, 0x33, b[12], b[13], b[14], b[15]}
	return p.send(to, ethernet.EtherTypeIPv6, rawsock.IPPacket(unix.IPPROTO_ICMPV6, from, group, message))
}

func (p prober) neighbourClaim(frame ethernet.Frame) net.HardwareAddr {
	const header = 40
	if len(frame.Payload) < header {
		return nil
	}
	length := int(binary.BigEndian.Uint16(frame.Payload[4:]))
	message, err := ndp.ParseMessage(frame.Payload[header:min(header+length, len(frame.Payload))])
	na, ok := message.(*ndp.NeighborAdvertisement)
	if err != nil || !ok || na.TargetAddress != p.Addr {
		return nil
	}
	for _, o := range na.Options {
		if mac, ok := o.(*ndp.LinkLayerAddress); ok && mac.Direction == ndp.Target {
			return mac.Addr
		}
	}
	return nil
}
