package frames

import (
	"encoding/binary"
	"net"
	"syscall"
	"time"

	"github.com/mdlayher/ethernet"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// pingTime is how long a gateway may take to answer a ping.
const pingTime = 300 * time.Millisecond

// askGateway finds the MAC of the default gateway, and whether it answers pings of this node. It also
// pings it from the shared address. Some routers never learn a multicast MAC by ARP (RFC 1812), so
// they cannot answer that one. An answer shows among the senders to the address.
func (s segment) askGateway(ns *conn.Namespace) (g *spec.Gateway, pings bool) {
	g = &spec.Gateway{Address: s.gateway}
	mac, err := FindMAC(ns, spec.Address{Addr: s.gateway, Interface: s.Interface})
	if err != nil || mac == nil {
		return g, false
	}
	g.MAC = mac.String()
	if s.gateway.Is6() {
		return g, false // IPv6 has no such rule
	}
	_ = ns.Do(func() error {
		pings = answersPing(s.gateway.String(), s.Interface)
		return nil
	})
	for range 2 { // the first one may get lost while the gateway asks for the MAC
		_ = send(s.conn, ethernet.Frame{
			Source: s.ifi.HardwareAddr, Destination: mac, EtherType: ethernet.EtherTypeIPv4,
			Payload: ipPacket(unix.IPPROTO_ICMP, s.Addr, s.gateway, echoRequest()),
		})
		<-time.After(testEvery)
	}
	return g, pings
}

// answersPing pings a host from this node's own address. The interface may be in a VRF.
func answersPing(host, ifname string) bool {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.BindToDevice(int(fd), ifname) }) // otherwise the routes decide
	}}
	c, err := dialer.Dial("ip4:icmp", host)
	if err != nil {
		return false
	}
	defer c.Close()
	if _, err := c.Write(echoRequest()); err != nil || c.SetReadDeadline(time.Now().Add(pingTime)) != nil {
		return false
	}
	answer := make([]byte, 128)
	for {
		n, err := c.Read(answer)
		if err != nil {
			return false
		}
		header := int(answer[0]&15) * 4        // of IP
		if n > header && answer[header] == 0 { // an echo reply
			return true
		}
	}
}

// echoRequest is an ICMP message.
func echoRequest() []byte {
	b := append([]byte{8, 0, 0, 0}, "\x1d\x10\x00\x01earshot1"...)
	sum := uint32(0)
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	sum = sum>>16 + sum&0xffff
	binary.BigEndian.PutUint16(b[2:], ^uint16(sum+sum>>16))
	return b
}
