package frames

import (
	"bytes"
	"io"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
)

// arpTargetAt is the offset of the requested address in an ARP frame.
const arpTargetAt = 14 + 24

// AnswerARP replies to requests for an IPv4 address with the interface's own MAC, until the result is closed.
func AnswerARP(ns *conn.Namespace, ifname string, address netip.Addr) (io.Closer, error) {
	p := prober{Addr: address, Interface: ifname}
	err := ns.Do(func() (err error) {
		p.ifi, err = net.InterfaceByName(ifname)
		if err != nil {
			return err
		}
		p.conn, err = rawsock.Listen(p.ifi, unix.ETH_P_ARP, rawsock.AllOf(rawsock.AddressAt(arpTargetAt, address)...))
		return err
	})
	if err != nil {
		return nil, err
	}
	go p.answerAll()
	return p.conn, nil
}

func (p prober) answerAll() {
	buf := make([]byte, 2048)
	for {
		n, _, err := p.conn.ReadFrom(buf)
		if err != nil {
			return
		}
		_ = p.answer(buf[:n]) // the host asks again
	}
}

func (p prober) answer(data []byte) error {
	var frame ethernet.Frame
	var request arp.Packet
	if frame.UnmarshalBinary(data) != nil || request.UnmarshalBinary(frame.Payload) != nil {
		return nil
	}
	isGratuitous := request.SenderIP == p.Addr
	isReflected := bytes.Equal(frame.Source, p.ifi.HardwareAddr)
	if request.Operation != arp.OperationRequest || isGratuitous || isReflected {
		return nil
	}
	self, asker := neighbour{p.ifi.HardwareAddr, p.Addr}, neighbour{request.SenderHardwareAddr, request.SenderIP}
	payload, err := replyAbout(self, asker)
	if err != nil {
		return err
	}
	return p.send(frame.Source, ethernet.EtherTypeARP, payload)
}
