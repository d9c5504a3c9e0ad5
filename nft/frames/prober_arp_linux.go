package frames

import (
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
)

// announceARP sends a request and a reply, because some hosts believe only one of them.
func (p prober) announceARP() error {
	for _, op := range []arp.Operation{arp.OperationRequest, arp.OperationReply} {
		if err := p.sendARP(op, p.MAC, p.Addr); err != nil {
			return err
		}
	}
	return nil
}

func (p prober) probeARP() error {
	return p.sendARP(arp.OperationRequest, p.ifi.HardwareAddr, netip.IPv4Unspecified())
}

func arpIn(frame []byte) (message arp.Packet, ok bool) {
	err := message.UnmarshalBinary(frame[min(14, len(frame)):])
	return message, err == nil
}

// answersProbe reports whether an ARP frame goes to a sender without an address.
func answersProbe(frame []byte) bool {
	message, ok := arpIn(frame)
	return ok && message.TargetIP.IsUnspecified()
}

// mayAnswer reports whether an ARP frame is a reply or an announcement. An active node ignores the probe, but it may ask
// for other hosts from the virtual IP just then.
func mayAnswer(frame []byte) bool {
	message, ok := arpIn(frame)
	return ok && (message.Operation == arp.OperationReply || message.TargetIP == message.SenderIP)
}

// sendARP broadcasts an ARP packet about the address with the given sender.
func (p prober) sendARP(op arp.Operation, senderMAC net.HardwareAddr, sender netip.Addr) error {
	targetMAC := make(net.HardwareAddr, 6)
	if op == arp.OperationReply {
		targetMAC = senderMAC
	}
	message, err := arp.NewPacket(op, senderMAC, sender, targetMAC, p.Addr)
	if err != nil {
		return err
	}
	payload, err := message.MarshalBinary()
	if err != nil {
		return err
	}
	return p.send(ethernet.Broadcast, ethernet.EtherTypeARP, payload)
}

func (p prober) arpClaim(frame ethernet.Frame) net.HardwareAddr {
	var message arp.Packet
	if message.UnmarshalBinary(frame.Payload) != nil || message.SenderIP != p.Addr {
		return nil
	}
	return message.SenderHardwareAddr
}
