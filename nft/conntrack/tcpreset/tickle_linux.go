package tcpreset

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"

	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// A Tickler sends segments that make a client reply with an ACK, which the bucket's new owner resets (K5). The segments
// are routed like a server's, and meet the same rules.
type Tickler struct {
	sockets map[bool]int // of IPv6 and of IPv4
}

// NewTickler opens sockets in the current namespace. Segments that wait for a neighbour fill their buffers, so take
// a new one for each batch.
func NewTickler() (*Tickler, error) {
	t := &Tickler{sockets: map[bool]int{}}
	for v6, family := range map[bool]int{false: unix.AF_INET, true: unix.AF_INET6} {
		fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
		if v6 && errors.Is(err, unix.EAFNOSUPPORT) {
			continue
		}
		if err != nil {
			t.Close()
			return nil, fmt.Errorf("open a raw socket: %w", err)
		}
		t.sockets[v6] = fd
	}
	return t, nil
}

// Close closes the sockets.
func (t *Tickler) Close() {
	for _, fd := range t.sockets {
		_ = unix.Close(fd) // what was sent is on its way
	}
}

// Send sends a bare ACK and a SYN-ACK, because each passes firewalls that drop the other: pf the first, and Linux's NAT
// the second. The SYN-ACK acknowledges less than the client's SYN, so a client that is still connecting cannot take it
// for the server's reply. via is the index of an interface or a VRF for the route, or 0.
func (t *Tickler) Send(tickle spec.Tickle, via int) (err error) {
	send := func(s rawsock.TCPSegment) error { return t.SendSegment(s, tickle.Flow.Server, tickle.Flow.Client, via) }
	seq := rand.Uint32()
	if !tickle.Probe {
		err = send(rawsock.TCPSegment{Flags: rawsock.ACK, Seq: seq, Ack: tickle.Seq + 1})
	}
	return errors.Join(err, send(rawsock.TCPSegment{Flags: rawsock.SYN | rawsock.ACK, Seq: seq, Ack: tickle.Seq}))
}

// SendSegment sends one segment in the name of the server.
func (t *Tickler) SendSegment(s rawsock.TCPSegment, server, client netip.AddrPort, via int) error {
	const ttl = 64
	to, route := destination(server.Addr(), client.Addr(), via)
	return unix.Sendmsg(t.sockets[client.Addr().Is6()], s.Packet(ttl, server, client), route, to, 0)
}

// destination also names the source for the route, because the kernel does not take it from the packet.
func destination(from, to netip.Addr, via int) (unix.Sockaddr, []byte) {
	if to.Is6() {
		return &unix.SockaddrInet6{Addr: to.As16()}, unix.PktInfo6(&unix.Inet6Pktinfo{Addr: from.As16(), Ifindex: uint32(via)})
	}
	return &unix.SockaddrInet4{Addr: to.As4()}, unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4(), Ifindex: int32(via)})
}
