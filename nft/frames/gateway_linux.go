package frames

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"golang.org/x/sys/unix"

	"earshot/internal/supervisor"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// pingTime is how long a gateway may take to answer a ping.
const pingTime = 300 * time.Millisecond

// askGateway finds the MAC of the default gateway, and whether it answers pings of this node. It also
// pings it from the shared address. Some routers never learn a multicast MAC by ARP (RFC 1812), so
// they cannot answer that one. An answer shows among the senders to the address. Many gateways answer no
// ping at all, so it is also asked by ARP from the cluster MAC.
func (s segment) askGateway(ns *conn.Namespace) (g *spec.Gateway, pings, refuses bool) {
	g = &spec.Gateway{Address: s.gateway}
	mac, err := FindMAC(ns, spec.Address{Addr: s.gateway, Interface: s.Interface})
	if err != nil || mac == nil {
		return g, false, false
	}
	g.MAC = mac.String()
	if s.gateway.Is6() {
		return g, false, false // IPv6 has no such rule
	}
	var asking sync.WaitGroup
	if !s.Relay().Unicast {
		asking.Go(func() {
			_ = supervisor.Do("network check", func() { refuses, _ = refusesClusterMAC(ns, s.Address, s.gateway) })
		})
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
	asking.Wait()
	return g, pings, refuses
}

// RefusesClusterMAC reports whether a host ignores ARP from the cluster MAC. It is an error if ARP gives no such MAC
// for the address.
func (t *Tester) RefusesClusterMAC(a spec.Address, host netip.Addr) (bool, error) {
	if a.Addr.Is6() || a.Relay().Unicast || a.Single() {
		return false, errors.ErrUnsupported
	}
	return refusesClusterMAC(t.taps.ns, a, host)
}

// refusesClusterMAC asks for a host as the shared address would. One that answers has learned the cluster
// MAC, also in place of an older entry. Its reply goes to that MAC, which the rules may drop after this socket.
func refusesClusterMAC(ns *conn.Namespace, a spec.Address, host netip.Addr) (bool, error) {
	p := prober{Address: spec.Address{Addr: host}}
	// The host's own requests for the address have the same sender and target.
	reply := []field{{12, 2, unix.ETH_P_ARP}, {14 + 6, 2, uint32(arp.OperationReply)}}
	filter := allOf(slices.Concat(reply, claimFields(host), addressAt(14+24, a.Addr))...)
	err := ns.Do(func() (err error) {
		p.ifi, err = net.InterfaceByName(a.Interface)
		if err != nil {
			return err
		}
		p.conn, err = listen(p.ifi, unix.ETH_P_ALL, filter)
		return err
	})
	if err != nil {
		return false, err
	}
	defer p.conn.Close()
	for _, wait := range []time.Duration{askAgain, answerTime, answerTime} {
		err = p.sendARP(arp.OperationRequest, a.MAC, a.Addr)
		if err != nil {
			return false, err
		}
		err = p.conn.SetReadDeadline(time.Now().Add(wait))
		if err != nil {
			return false, err
		}
		_, _, err = p.conn.ReadFrom(make([]byte, 64))
		if err == nil {
			return false, nil
		}
	}
	heard, err := p.conn.Stats() // this process may have been slower than the reply
	return err == nil && heard.Packets == 0, err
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
	binary.BigEndian.PutUint16(b[2:], checksum(b))
	return b
}
