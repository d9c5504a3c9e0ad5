package frames

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// A node has the virtual IP itself, so its own TCP would never leave the machine. A test handshake is made of frames.

const (
	// segmentTries is how often a segment is sent, and segmentWait how long each reply may take.
	segmentTries = 3
	segmentWait  = 150 * time.Millisecond
)

// TestClient returns this node's own address and MAC in the network of a virtual IP.
func (t *Tester) TestClient(a spec.Address) (c spec.TestClient, err error) {
	err = t.taps.ns.Do(func() error {
		_, c, err = testClientOn(a)
		return err
	})
	return c, err
}

func testClientOn(a spec.Address) (ifi *net.Interface, c spec.TestClient, err error) {
	l, err := route.FindLink(a.Interface)
	if err != nil {
		return nil, c, err
	}
	var all []netlink.Addr
	err = route.WithHandle(func(h *netlink.Handle) error {
		all, err = h.AddrList(&netlink.Device{Index: l.Index}, netlink.FAMILY_ALL)
		return err
	})
	best := 0
	for _, have := range all {
		addr, _ := netip.AddrFromSlice(have.IP)
		addr = addr.Unmap()
		const unfit = unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE // virtual IPs are deprecated
		if addr.Is6() != a.Addr.Is6() || addr == a.Addr || addr.IsMulticast() || have.Flags&unfit != 0 {
			continue
		}
		rank := 1
		if have.Contains(a.Addr.AsSlice()) {
			rank = 3
		} else if addr.IsGlobalUnicast() {
			rank = 2
		}
		if rank > best {
			best, c.Addr = rank, addr
		}
	}
	if best == 0 || len(l.HardwareAddr) != len(c.MAC) {
		return nil, c, errors.Join(fmt.Errorf("it has no address of its own on %s", a.Interface), err)
	}
	c.MAC = spec.NodeMAC(l.HardwareAddr)
	return l.Interface, c, nil
}

// Resolve has the kernel find the MAC of another node. Before a reply from an IPv6 virtual IP the kernel would solicit
// from that address. The peer has the same address, and would send its reply to itself.
func (t *Tester) Resolve(a spec.Address, node netip.Addr) error {
	if !node.Is6() {
		return nil
	}
	return t.taps.ns.Do(func() error {
		l, err := route.FindLink(a.Interface)
		if err != nil {
			return err
		}
		return route.WithHandle(func(h *netlink.Handle) error {
			if known, _ := h.NeighList(l.Index, unix.AF_INET6); slices.ContainsFunc(known, func(n netlink.Neigh) bool {
				return n.IP.Equal(node.AsSlice()) && len(n.HardwareAddr) > 0
			}) {
				return nil // the request would change a static entry
			}
			return h.NeighSet(&netlink.Neigh{LinkIndex: l.Index, Family: unix.AF_INET6, IP: node.AsSlice(), Flags: netlink.NTF_USE})
		})
	})
}

// GatewayOf returns the default gateway in the network of a virtual IP, or the zero Addr.
func (t *Tester) GatewayOf(a spec.Address) (gateway netip.Addr) {
	_ = t.taps.ns.Do(func() error { // without the interface there is none
		l, err := route.FindLink(a.Interface)
		if err == nil {
			gateway = route.DefaultGateway(l.Interface, a.Addr.Is6())
		}
		return err
	})
	return gateway
}

// TestHandshake makes a handshake with the node that expects it, and resets the connection. It takes less than a
// second.
func (t *Tester) TestHandshake(a spec.Address, test spec.HandshakeTest) (spec.Step, error) {
	if a.Single() && test.Whole {
		return t.connect(a, test.Port)
	}
	c, err := t.newHandshakeClient(a, test)
	if err != nil {
		return "", fmt.Errorf("make a test handshake: %w", err)
	}
	defer c.conn.Close()
	var deaf net.Listener
	err = t.taps.ns.Do(func() (err error) {
		deaf, err = listenAndDrop(c.flow.Client)
		return err
	})
	if err == nil { // most tests pass without it
		defer deaf.Close()
	}
	return c.shake(test.Whole)
}

// listenAndDrop holds a TCP port, and drops what comes to it. A kernel without the virtual IP would reset the SYN-ACK.
func listenAndDrop(at netip.AddrPort) (net.Listener, error) {
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var refused error
		err := raw.Control(func(fd uintptr) {
			refused = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
		})
		return errors.Join(err, refused)
	}}
	config.SetMultipathTCP(false) // it takes no filter
	return config.Listen(context.Background(), "tcp", at.String())
}

func (t *Tester) newHandshakeClient(a spec.Address, test spec.HandshakeTest) (handshakeClient, error) {
	c := handshakeClient{
		frame: ethernet.Frame{Destination: a.MAC, EtherType: ethernet.EtherTypeIPv4}, ttl: spec.HandshakeTTL,
		flow: spec.Flow{Protocol: spec.TCP, Server: netip.AddrPortFrom(a.Addr, test.Port)},
	}
	from := rawsock.AddressAt(14+12, a.Addr)
	if a.Addr.Is6() {
		c.frame.EtherType = ethernet.EtherTypeIPv6
		from = rawsock.AddressAt(14+8, a.Addr)
	}
	if test.Relay {
		c.ttl = spec.RelayHandshakeTTL
	}
	err := t.taps.ns.Do(func() error {
		ifi, own, err := testClientOn(a)
		if err != nil {
			return err
		}
		c.flow.Client = netip.AddrPortFrom(own.Addr, test.From)
		c.frame.Source = own.MAC[:]
		if test.To != (spec.NodeMAC{}) {
			c.frame.Destination = test.To[:]
		} else {
			c.exits = exitsTo(a, ifi.Index)
		}
		c.conn, err = rawsock.Listen(ifi, unix.ETH_P_ALL, rawsock.AllOf(slices.Concat(from, rawsock.ToMAC(own.MAC[:]), []rawsock.Field{rawsock.Uint16(12, uint32(c.frame.EtherType))})...))
		return err
	})
	return c, err
}

// A handshakeClient is the client of one test handshake.
type handshakeClient struct {
	conn  *packet.Conn
	exits exits
	frame ethernet.Frame
	flow  spec.Flow
	ttl   byte
}

// shake ends a whole handshake with a FIN. The server's kernel acknowledges a FIN only in an established connection.
func (c handshakeClient) shake(whole bool) (spec.Step, error) {
	first := rand.Uint32()
	reply, step, err := c.exchange(rawsock.TCPSegment{Flags: rawsock.SYN, Seq: first}, true)
	if step != spec.StepComplete {
		return step, err
	}
	end := rawsock.TCPSegment{Flags: rawsock.RST, Seq: first + 1}
	if whole {
		// Some firewalls take only a bare ACK for the third step.
		ack := rawsock.TCPSegment{Flags: rawsock.ACK, Seq: first + 1, Ack: reply.Seq + 1}
		err = c.send(ack)
		ack.Flags |= rawsock.FIN
		_, step, _ = c.exchange(ack, false)
		if step == spec.StepComplete {
			end.Seq++
		} else {
			step = spec.StepNoACK
		}
	}
	return step, errors.Join(err, c.send(end))
}

// exchange sends a SYN or a FIN until the server acknowledges it. The owner of the bucket knows no such connection
// and resets the FIN, so only the SYN can be refused.
func (c handshakeClient) exchange(s rawsock.TCPSegment, refusable bool) (reply rawsock.TCPSegment, step spec.Step, err error) {
	step = spec.StepNoReply
	take := func(frame []byte) {
		packet := frame[min(14, len(frame)):]
		if f, refusal, ok := parseOpening(packet); ok && f == c.flow && refusal != "" && refusable {
			step = refusal
		} else if got, ok := c.parse(packet); ok && acknowledges(got, s) {
			reply, step = got, spec.StepComplete
		}
	}
	raw, err := c.conn.SyscallConn()
	if err != nil {
		return reply, "", err
	}
	in := rawsock.NewReader(raw, c.conn.SetReadDeadline, take)
	for try := 0; try < segmentTries && step == spec.StepNoReply; try++ {
		if err := errors.Join(c.send(s), c.conn.SetReadDeadline(time.Now().Add(segmentWait))); err != nil {
			return reply, "", fmt.Errorf("send a test handshake: %w", err)
		}
		in.ReadUntil(func() bool { return step != spec.StepNoReply })
		in.Drain() // this process may have been slower than the reply
	}
	return reply, step, nil
}

// acknowledges reports whether a reply acknowledges a SYN or a FIN. The reply to a SYN must be a SYN-ACK.
func acknowledges(reply, sent rawsock.TCPSegment) bool {
	return reply.Flags&rawsock.ACK != 0 && reply.Ack == sent.Seq+1 && reply.Flags&rawsock.SYN == sent.Flags&rawsock.SYN
}

// parse reads a segment of the server.
func (c handshakeClient) parse(packet []byte) (s rawsock.TCPSegment, ok bool) {
	f, body, ok := rawsock.ParseIP(packet)
	if !ok || f != (spec.Flow{Protocol: spec.TCP, Client: c.flow.Server, Server: c.flow.Client}) || len(body) <= rawsock.TCPFlagsAt {
		return s, false
	}
	return rawsock.TCPSegment{Flags: body[rawsock.TCPFlagsAt], Seq: binary.BigEndian.Uint32(body[4:]), Ack: binary.BigEndian.Uint32(body[8:])}, true
}

func (c handshakeClient) send(s rawsock.TCPSegment) error {
	c.frame.Payload = s.Packet(c.ttl, c.flow.Client, c.flow.Server)
	return c.exits.send(c.conn, c.frame)
}
