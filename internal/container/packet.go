package container

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
)

// A checksum says whether a packet can reach a socket. A tracer is damaged: NAT treats it as any other
// packet, and the kernel at its end drops it.
type checksum bool

const intact, damaged checksum = true, false

// The place of the flags in a TCP header, and two of them.
const flagsAt, flagSYN, flagRST = 13, 0x02, 0x04

// sourcePorts are below the ports that clients take, so conntrack has no such flow. Packets take them in turn.
const firstSourcePort, sourcePorts = 200, 300

var packetsSent atomic.Uint32

// A packet is a SYN or an empty datagram.
type packet struct {
	protocol uint8
	from, to netip.AddrPort
	conn     *net.IPConn
}

func send(ctx context.Context, network string, to netip.AddrPort, sum checksum) (packet, error) {
	dialer := net.Dialer{Control: sockets.MarkCheck}
	conn, err := dialer.DialContext(context.WithoutCancel(ctx), "ip:"+network, to.Addr().String()) // it does not wait
	if err != nil {
		return packet{}, err
	}
	source, _ := netip.ParseAddr(conn.LocalAddr().String())
	port := firstSourcePort + (uint32(os.Getpid())+packetsSent.Add(1))%sourcePorts
	p := packet{protocol: unix.IPPROTO_TCP, from: netip.AddrPortFrom(source, uint16(port)), to: to, conn: conn.(*net.IPConn)}
	if network == "udp" {
		p.protocol = unix.IPPROTO_UDP
	}
	_, err = conn.Write(p.header(sum))
	if err != nil {
		conn.Close()
	}
	return p, err
}

// A serverPath leads to a server.
type serverPath struct {
	at  netip.AddrPort
	via netip.AddrPort // on this machine, if DNAT leads from there
}

// send takes the published port if a firewall bars the direct way. Such a packet counts as one on loopback.
func (w serverPath) send(ctx context.Context, network string, sum checksum) (packet, error) {
	p, err := send(ctx, network, w.at, sum)
	if err != nil && w.via.IsValid() && isOwn(w.via.Addr()) {
		return send(ctx, network, w.via, sum)
	}
	return p, err
}

// close also has conntrack forget the packet. Else a later one would get its translation, and a drain would count it.
func (p packet) close() {
	p.conn.Close()
	_, _ = p.askConntrack(deleteFlow)
}

func (p packet) header(sum checksum) []byte {
	order := binary.BigEndian
	h := order.AppendUint16(order.AppendUint16(nil, p.from.Port()), p.to.Port())
	sumAt := 6
	if p.protocol == unix.IPPROTO_UDP {
		h = append(h, 0, 8, 0, 0) // length, checksum
	} else {
		h = order.AppendUint32(h, rand.Uint32())
		h = append(h, 0, 0, 0, 0, 5<<4, flagSYN, 0xff, 0xff, 0, 0, 0, 0) // no ACK, length, flags, window, checksum, no urgent data
		sumAt = 16
	}
	var total uint32
	if sum == damaged {
		total = 1
	}
	covered := slices.Concat(p.from.Addr().AsSlice(), p.to.Addr().AsSlice(), []byte{0, p.protocol, 0, byte(len(h))}, h)
	for word := range slices.Chunk(covered, 2) {
		total += uint32(order.Uint16(word))
	}
	order.PutUint16(h[sumAt:], ^uint16(total%0xffff)) // never 0, which UDP takes for no checksum
	return h
}

// A reply is what a packet gets.
type reply int

const (
	notAsked reply = iota
	barred         // by this machine's firewall
	silent
	refused
	accepted
)

// unsent is the reply to a packet that did not leave. To open the socket may be forbidden as well, which says nothing.
func unsent(err error) reply {
	var failed *net.OpError
	if errors.As(err, &failed) && failed.Op == "write" && errors.Is(err, unix.EPERM) {
		return barred
	}
	return notAsked
}

// probeLimit is how long a SYN waits for its reply.
const probeLimit = time.Second

// probeSYN sends a SYN. This kernel resets the handshake, so the server learns nothing of it.
func (w serverPath) probeSYN(ctx context.Context) reply {
	p, err := w.send(ctx, "tcp", intact)
	if err != nil {
		return unsent(err)
	}
	defer p.conn.Close() // the reset ends the flow, and needs its entry to pass a firewall
	_ = p.conn.SetDeadline(time.Now().Add(max(stepTimeout(ctx, probeLimit), countLimit)))
	h := make([]byte, 128)
	for {
		n, _, err := p.conn.ReadFromIP(h)
		if err != nil {
			p.close()
			return silent
		}
		ours := n > flagsAt && binary.BigEndian.Uint16(h) == p.to.Port() && binary.BigEndian.Uint16(h[2:]) == p.from.Port()
		if ours && h[flagsAt]&flagRST != 0 {
			return refused
		}
		if ours {
			return accepted
		}
	}
}
