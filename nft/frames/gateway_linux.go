package frames

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/arp"
	"golang.org/x/net/bpf"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"earshot/internal/supervisor"
	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// pingTime is how long a gateway may take to reply to a ping.
const pingTime = 300 * time.Millisecond

// askGateway finds the MAC of the default gateway, and whether it replies to this node's pings. It also pings the
// gateway from the virtual IP, and a reply then shows among the senders to that address. Some routers never learn a
// multicast MAC by ARP (RFC 1812), so they cannot reply to that ping. Many gateways reply to no ping at all, so
// askGateway also sends an ARP request or a solicitation from the cluster MAC. A port filter may drop that request.
func (s segment) askGateway(ns *conn.Namespace) (g *spec.Gateway, pings, refuses bool) {
	g = &spec.Gateway{Address: s.gateway}
	mac, err := findGateway(ns, s.Interface, s.gateway, prober{Address: s.Address}.source(ns))
	if err != nil || mac == nil {
		return g, false, false
	}
	g.MAC = mac.String()
	var asking sync.WaitGroup
	if !s.Relay().Unicast {
		asking.Go(func() {
			_ = supervisor.Do("network check", func() { refuses, _ = refusesClusterMAC(ns, s.Address, s.gateway) })
		})
	}
	if !s.gateway.Is6() || s.gateway.IsGlobalUnicast() { // a link-local address need not reply to a global one
		pings = s.pingGateway(ns, mac)
	}
	asking.Wait()
	return g, pings, refuses
}

// pingGateway reports whether the gateway replies to a ping from this node's own address. Then it pings from the
// virtual IP.
func (s segment) pingGateway(ns *conn.Namespace, mac net.HardwareAddr) (pings bool) {
	_ = ns.Do(func() error {
		pings = answersPing(s.gateway, s.Interface)
		return nil
	})
	p := prober{Addr: s.gateway, conn: s.conn, ifi: s.ifi}
	for range 2 { // the first one may get lost while the gateway asks for the MAC
		_ = p.ping(s.Addr, mac, rawsock.HopLimit)
		<-time.After(testEvery)
	}
	return pings
}

// PingGateway pings a gateway from a virtual IP. After an error, the ping counts as neither replied nor lost.
func (t *Tester) PingGateway(a spec.Address, gateway netip.Addr, last spec.Ping) (got spec.Ping) {
	if !gateway.IsValid() {
		return got
	}
	ns := t.taps.ns
	p, err := newEarlyProber(ns, a.Interface, gateway, rawsock.AllOf(echoReplyFields(gateway, a.Addr)...))
	if err != nil {
		return got
	}
	defer p.conn.Close()
	got.Gateway = last.Gateway
	if !last.Replied { // its MAC may have changed
		got.Gateway, _ = findGateway(ns, a.Interface, gateway, prober{Address: a, ifi: p.ifi}.source(ns))
	}
	if got.Gateway == nil {
		return got
	}
	reply, err := p.probeWithRetries(func() error { return p.ping(a.Addr, got.Gateway, rawsock.HopLimit) })
	got.Replied = reply != nil
	if reply == nil && err == nil {
		_ = ns.Do(func() error {
			got.Lost = answersPing(gateway, a.Interface)
			return nil
		})
	}
	return got
}

// RefusesClusterMAC reports whether a host ignores ARP from the cluster MAC. It is an error if ARP gives no such MAC
// for the address.
func (t *Tester) RefusesClusterMAC(a spec.Address, host netip.Addr) (bool, error) {
	if a.Addr.Is6() || a.Relay().Unicast || a.Single() {
		return false, errors.ErrUnsupported
	}
	return refusesClusterMAC(t.taps.ns, a, host)
}

// refusesClusterMAC asks for a host as the virtual IP would. A host that replies has learned the cluster MAC, also in
// place of an older entry. Its reply goes to that MAC, which the rules may drop after this socket.
func refusesClusterMAC(ns *conn.Namespace, a spec.Address, host netip.Addr) (bool, error) {
	p, err := newEarlyProber(ns, a.Interface, host, replyFilter(host, a.Addr))
	if err != nil {
		return false, err
	}
	defer p.conn.Close()
	reply, err := p.probeWithRetries(func() error { return p.askAs(a) })
	return reply == nil && err == nil, err
}

// askAs asks for the prober's address as a virtual IP would.
func (p prober) askAs(a spec.Address) error {
	if p.Addr.Is6() {
		return p.solicitFrom(a.Addr, a.GivenMAC())
	}
	return p.sendARP(arp.OperationRequest, a.GivenMAC(), a.Addr)
}

// replyFilter accepts what a host replies when an address asks for its MAC.
func replyFilter(host, asker netip.Addr) []bpf.Instruction {
	// The host's own requests for that address have the same sender and target.
	kind := []rawsock.Field{rawsock.Uint16(12, unix.ETH_P_ARP), rawsock.Uint16(14+6, uint32(arp.OperationReply))}
	if host.Is6() {
		kind = []rawsock.Field{rawsock.Uint16(12, unix.ETH_P_IPV6)}
	}
	return rawsock.AllOf(slices.Concat(rawsock.AddressAt(14+24, asker), kind, claimFields(host))...)
}

// answersPing pings a host from this node's own address. The interface may be in a VRF.
func answersPing(host netip.Addr, ifname string) bool {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.BindToDevice(int(fd), ifname) }) // otherwise the routes decide
	}}
	protocol, echoReply := "ip4:icmp", byte(ipv4.ICMPTypeEchoReply)
	if host.Is6() {
		protocol, echoReply = "ip6:ipv6-icmp", byte(ipv6.ICMPTypeEchoReply)
	}
	c, err := dialer.Dial(protocol, host.String())
	if err != nil {
		return false
	}
	defer c.Close()
	_, err = c.Write(echoRequest(netip.Addr{}, host))
	if err != nil {
		return false
	}
	err = c.SetReadDeadline(time.Now().Add(pingTime))
	if err != nil {
		return false
	}
	answer := make([]byte, 128)
	for {
		n, err := c.Read(answer)
		if err != nil {
			return false
		}
		header := 0
		if host.Is4() {
			header = int(answer[0]&15) * 4
		}
		if n > header && answer[header] == echoReply {
			return true
		}
	}
}

// echoRequest is an ICMP message. Without a sender, it leaves the checksum of IPv6 to the kernel.
func echoRequest(from, to netip.Addr) []byte {
	m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: 0x1d10, Seq: 1, Data: []byte("earshot1")}}
	if to.Is6() {
		m.Type = ipv6.ICMPTypeEchoRequest
	}
	var header []byte
	if from.Is6() {
		header = icmp.IPv6PseudoHeader(from.AsSlice(), to.AsSlice())
	}
	b, _ := m.Marshal(header) // it fails only for an unknown type
	return b
}
