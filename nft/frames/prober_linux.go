package frames

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// A prober asks the hosts of a network at which MAC an address is, and reads what they say. IPv4
// has ARP for that, IPv6 has neighbour discovery.
type prober struct {
	spec.Address
	conn *packet.Conn // hears only frames about the address
	ifi  *net.Interface
	// marked gives its frames spec.AgentMark. Nodes do not reply to such a probe for a unicast address.
	marked bool
}

func newProber(ns *conn.Namespace, a spec.Address) (prober, error) {
	p := prober{Address: a, marked: a.MAC != nil} // without a cluster MAC, the caller asks for anybody
	err := ns.Do(func() (err error) {
		p.ifi, err = net.InterfaceByName(a.Interface)
		if err != nil {
			return err
		}
		p.conn, err = rawsock.Listen(p.ifi, protocolAbout(a.Addr), claimFilter(a.Addr))
		return err
	})
	return p, err
}

// probe asks for the address and claims nothing (RFC 5227, RFC 4862).
func (p prober) probe() error {
	if p.Addr.Is6() {
		return p.solicit()
	}
	return p.probeARP()
}

// request asks as the kernel would. Without an address to ask from, it is a probe.
func (p prober) request(from netip.Addr) error {
	switch {
	case !from.IsValid():
		return p.probe()
	case p.Addr.Is6():
		return p.solicitFrom(from, p.ifi.HardwareAddr)
	}
	return p.sendARP(arp.OperationRequest, p.ifi.HardwareAddr, from)
}

// claim returns the MAC that a frame gives for the address, or nil.
func (p prober) claim(data []byte) net.HardwareAddr {
	var frame ethernet.Frame
	if frame.UnmarshalBinary(data) != nil {
		return nil
	}
	if p.Addr.Is6() {
		return p.neighbourClaim(frame)
	}
	return p.arpClaim(frame)
}

// otherMAC returns the MAC that a frame gives for the address, if it is not the cluster's or a node's.
func (p prober) otherMAC(data []byte) net.HardwareAddr {
	if mac := p.claim(data); mac != nil && !p.ours(mac) && (p.MAC == nil || !hasMark(data)) {
		return mac
	}
	return nil
}

// ours reports whether nodes of the cluster give this MAC for the address.
func (p prober) ours(mac net.HardwareAddr) bool {
	return mac != nil && bytes.Equal(mac, p.MAC) || p.Relay().IsNode(mac)
}

// hear reads frames until one gives another MAC than the cluster's for the address.
func (p prober) hear(counts func(frame []byte) bool) (net.HardwareAddr, error) {
	buf := make([]byte, 2048)
	for {
		n, _, err := p.conn.ReadFrom(buf)
		if err != nil {
			return nil, err
		}
		if mac := p.otherMAC(buf[:n]); mac != nil && counts(buf[:n]) {
			return mac, nil
		}
	}
}

// protocolAbout is the protocol of frames that give the MAC of an address.
func protocolAbout(addr netip.Addr) int {
	if addr.Is6() {
		return unix.ETH_P_IPV6
	}
	return unix.ETH_P_ARP
}

const (
	// answerTime is how long a host may take to reply to a probe.
	answerTime = 200 * time.Millisecond
	// askAgain is the time between two probes: the first one may get lost.
	askAgain = 50 * time.Millisecond
)

// ask sends a probe up to twice, and returns the first MAC that is not the cluster's, or nil.
func (p prober) ask(sendProbe func() error, counts func(frame []byte) bool) (net.HardwareAddr, error) {
	mac, err := p.askOnce(sendProbe, counts, askAgain)
	if mac != nil || err != nil {
		return mac, err
	}
	return p.askOnce(sendProbe, counts, answerTime)
}

func (p prober) askOnce(sendProbe func() error, counts func(frame []byte) bool, wait time.Duration) (net.HardwareAddr, error) {
	err := sendProbe()
	if err != nil {
		return nil, err
	}
	err = p.conn.SetReadDeadline(time.Now().Add(wait))
	if err != nil {
		return nil, err
	}
	mac, err := p.hear(counts)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, nil
	}
	return mac, err
}

func anyFrame([]byte) bool { return true }

// send sends a payload from the MAC of the interface.
func (p prober) send(to net.HardwareAddr, kind ethernet.EtherType, payload []byte) error {
	if p.marked {
		payload = withMark(kind, payload)
	}
	return send(p.conn, ethernet.Frame{Destination: to, Source: p.ifi.HardwareAddr, EtherType: kind, Payload: payload})
}

func markAt(kind ethernet.EtherType) int {
	if kind == ethernet.EtherTypeARP {
		return spec.AgentMarkARP
	}
	return spec.AgentMarkIPv6
}

func withMark(kind ethernet.EtherType, payload []byte) []byte {
	at := markAt(kind)
	payload = append(payload, make([]byte, max(0, at+len(spec.AgentMark)-len(payload)))...)
	copy(payload[at:], spec.AgentMark)
	return payload
}

func hasMark(data []byte) bool {
	var frame ethernet.Frame
	if frame.UnmarshalBinary(data) != nil {
		return false
	}
	return bytes.HasPrefix(frame.Payload[min(markAt(frame.EtherType), len(frame.Payload)):], []byte(spec.AgentMark))
}

func send(out *packet.Conn, f ethernet.Frame) error {
	data, err := f.MarshalBinary()
	if err != nil {
		return err
	}
	_, err = out.WriteTo(data, &packet.Addr{HardwareAddr: f.Destination})
	return err
}
