package frames

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// watches see whether clients and gateway reach this node.
type watches struct {
	mu         sync.Mutex
	clients    map[netip.Addr]counter
	gateways   map[network]*gatewayProbe
	deliveries map[netip.Addr]deliveryWatch
}

// A counter is a socket that is never read. The kernel counts what passes its filter, so a flood
// costs the agent nothing.
type counter struct {
	conn *packet.Conn
	in   network
}

// got reports whether a frame has come since the last call.
func (c counter) got() (bool, error) {
	stats, err := c.conn.Stats()
	return err == nil && stats.Packets > 0, err
}

// orphaned reports whether its interface has been deleted. It hears nothing of a new interface with the same name.
func (c counter) orphaned() bool {
	raw, err := c.conn.SyscallConn()
	if err != nil {
		return false
	}
	var bound unix.Sockaddr
	_ = raw.Control(func(fd uintptr) { bound, _ = unix.Getsockname(int(fd)) })
	at, known := bound.(*unix.SockaddrLinklayer)
	return known && at.Ifindex < 0
}

func newCounter(ifi *net.Interface, in network, protocol int, filter []bpf.Instruction) (counter, error) {
	c, err := rawsock.Listen(ifi, protocol, filter)
	if err != nil {
		return counter{}, fmt.Errorf("listen on %s: %w", ifi.Name, err)
	}
	// The smallest buffer holds few frames. The statistics count those that it drops, too.
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 0) })
	}
	return counter{c, in}, nil
}

// Watch reports what has come from clients since the last call, and whether the gateway replies. The
// first call opens a socket that sees every frame before the rules do. Unwatch closes it.
func (t *Tester) Watch(a spec.Address) (got spec.Outside, err error) {
	w := &t.watches
	in := network{a.Interface, a.Addr.Is6()}
	w.mu.Lock()
	defer w.mu.Unlock()
	err = t.taps.ns.Do(func() error {
		link, err := route.FindLink(a.Interface)
		if err != nil {
			return err
		}
		c, open := w.clients[a.Addr]
		if open && c.orphaned() {
			c.conn.Close()
			delete(w.clients, a.Addr)
			open = false
		}
		if !open {
			if !w.watchesClients(in) {
				w.forgetGateway(in) // a reply from before the fault would put this node on the right side
			}
			filter := clientFilter(a)
			if a.Single() {
				filter = askerFilter(a.Addr)
			}
			c, err = newCounter(link.Interface, in, unix.ETH_P_ALL, filter)
			if err != nil {
				return err
			}
			w.clients[a.Addr] = c
		}
		got.Clients, err = c.got()
		if err != nil {
			return err
		}
		got.Partial = link.XDP
		got.Gateway = w.askGateway(link.Interface, a)
		return nil
	})
	return got, err
}

// Unwatch ends what Watch or Gateway began.
func (t *Tester) Unwatch(a spec.Address) {
	w := &t.watches
	in := network{a.Interface, a.Addr.Is6()}
	w.mu.Lock()
	defer w.mu.Unlock()
	if c, open := w.clients[a.Addr]; open {
		c.conn.Close()
		delete(w.clients, a.Addr)
	}
	if !w.watchesClients(in) {
		w.forgetGateway(in)
	}
}

// watchesClients reports whether any address of a network is watched. The caller holds the lock.
func (w *watches) watchesClients(in network) bool {
	for _, c := range w.clients {
		if c.in == in {
			return true
		}
	}
	return false
}

// clientFilter accepts frames to the cluster MAC and the address, except the nodes' test frames. For a unicast address,
// the node's own MAC counts, too.
func clientFilter(a spec.Address) []bpf.Instruction {
	fields := toAddress(a.Addr)
	wanted := rawsock.AllOf(slices.Concat(fields, rawsock.ToMAC(a.MAC))...)
	if r := a.Relay(); r.Unicast { // the other fields take the place of the instruction that refuses
		wanted = append(wanted[:len(wanted)-1], rawsock.AllOf(slices.Concat(fields, rawsock.ToMAC(r.Self[:]))...)...)
	}
	return withoutTests(a.Addr, wanted)
}

// askerFilter accepts what a standby sees of the clients of a dead active node: the frames that the switch floods, and
// their ARP requests or neighbour solicitations.
func askerFilter(addr netip.Addr) []bpf.Instruction {
	asks := append(rawsock.AddressAt(14+24, addr), rawsock.Uint16(12, unix.ETH_P_ARP), rawsock.Uint16(14+6, uint32(arp.OperationRequest)))
	if addr.Is6() {
		const message = 14 + 40
		asks = append([]rawsock.Field{
			rawsock.Uint16(12, unix.ETH_P_IPV6), rawsock.Byte(14+6, unix.IPPROTO_ICMPV6), rawsock.Byte(message, uint32(ipv6.ICMPTypeNeighborSolicitation)),
		}, rawsock.AddressAt(message+8, addr)...)
	}
	filter := rawsock.AllOf(asks...)
	// The other fields take the place of the instruction that refuses.
	filter = append(filter[:len(filter)-1], withoutTests(addr, rawsock.AllOf(toAddress(addr)...))...)
	return withoutProbes(addr, filter)
}

// withoutProbes makes a filter refuse the probes with which the nodes look for address conflicts. A client asks from an
// address of its own, and solicits no address from all hosts.
func withoutProbes(addr netip.Addr, filter []bpf.Instruction) []bpf.Instruction {
	if addr.Is6() {
		isIPv6 := rawsock.Uint16(12, unix.ETH_P_IPV6)
		filter = rawsock.Unless(append(rawsock.AddressAt(14+8, netip.IPv6Unspecified()), isIPv6), filter)
		return rawsock.Unless(append(rawsock.AddressAt(14+24, netip.IPv6LinkLocalAllNodes()), isIPv6), filter)
	}
	isARP := rawsock.Uint16(12, unix.ETH_P_ARP)
	mark := rawsock.Uint16(14+spec.AgentMarkARP, uint32(binary.BigEndian.Uint16([]byte(spec.AgentMark))))
	filter = rawsock.Unless(append(rawsock.AddressAt(14+14, netip.IPv4Unspecified()), isARP), filter)
	return rawsock.Unless([]rawsock.Field{isARP, mark}, filter)
}

func toAddress(addr netip.Addr) []rawsock.Field {
	if addr.Is6() {
		return append(rawsock.AddressAt(14+24, addr), rawsock.Uint16(12, unix.ETH_P_IPV6))
	}
	return append(rawsock.AddressAt(14+16, addr), rawsock.Uint16(12, unix.ETH_P_IP))
}

// withoutTests makes a filter refuse the nodes' test frames and beacons.
func withoutTests(addr netip.Addr, wanted []bpf.Instruction) []bpf.Instruction {
	protocolAt := uint32(14 + 9)
	if addr.Is6() {
		protocolAt = 14 + 6
	}
	return append([]bpf.Instruction{
		bpf.LoadAbsolute{Off: protocolAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: spec.TestProtocol, SkipTrue: uint8(len(wanted) - 1)},
	}, wanted...)
}
