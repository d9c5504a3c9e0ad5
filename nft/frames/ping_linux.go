package frames

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/ethernet"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
)

// newEarlyProber returns a prober for a host that hears frames before the rules may drop them.
func newEarlyProber(ns *conn.Namespace, ifname string, host netip.Addr, filter []bpf.Instruction) (prober, error) {
	p := prober{Addr: host}
	err := ns.Do(func() (err error) {
		p.ifi, err = net.InterfaceByName(ifname)
		if err != nil {
			return err
		}
		p.conn, err = rawsock.Listen(p.ifi, unix.ETH_P_ALL, filter)
		return err
	})
	return p, err
}

// probeWithRetries sends a probe up to three times, and returns the first frame that the socket hears, or nil.
func (p prober) probeWithRetries(sendProbe func() error) ([]byte, error) {
	for _, wait := range []time.Duration{askAgain, answerTime, answerTime} {
		err := sendProbe()
		if err != nil {
			return nil, err
		}
		frame, err := p.next(time.Now().Add(wait))
		if frame != nil || err != nil {
			return frame, err
		}
	}
	heard, err := p.conn.Stats()
	if err != nil || heard.Packets == 0 {
		return nil, err
	}
	return p.next(time.Now().Add(answerTime)) // this process was slower than the reply
}

// next returns the start of the next frame, or nil if none comes in time.
func (p prober) next(until time.Time) ([]byte, error) {
	err := p.conn.SetReadDeadline(until)
	if err != nil {
		return nil, err
	}
	frame := make([]byte, 128)
	n, _, err := p.conn.ReadFrom(frame)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return frame[:n], nil
}

// ping sends an echo request for the address to a MAC.
func (p prober) ping(from netip.Addr, at net.HardwareAddr, ttl byte) error {
	kind, protocol := ethernet.EtherTypeIPv4, byte(unix.IPPROTO_ICMP)
	if p.Addr.Is6() {
		kind, protocol = ethernet.EtherTypeIPv6, unix.IPPROTO_ICMPV6
	}
	return p.send(at, kind, rawsock.IPPacketWithTTL(ttl, protocol, from, p.Addr, echoRequest(from, p.Addr)))
}

func echoReplyFields(from, to netip.Addr) []rawsock.Field {
	if from.Is6() {
		ends := append(rawsock.AddressAt(14+8, from), rawsock.AddressAt(14+24, to)...)
		return append(ends, rawsock.Uint16(12, unix.ETH_P_IPV6), rawsock.Byte(14+6, unix.IPPROTO_ICMPV6), rawsock.Byte(14+40, uint32(ipv6.ICMPTypeEchoReply)))
	}
	ends := append(rawsock.AddressAt(14+12, from), rawsock.AddressAt(14+16, to)...)
	return append(ends, icmpFields(ipv4.ICMPTypeEchoReply)...)
}

// icmpTypeAt is the offset of the type in a frame that icmpFields accept.
const icmpTypeAt = 14 + 20

func icmpFields(kind ipv4.ICMPType) []rawsock.Field {
	return []rawsock.Field{rawsock.Uint16(12, unix.ETH_P_IP), rawsock.Byte(14, 0x45), rawsock.Byte(14+9, unix.IPPROTO_ICMP), rawsock.Byte(icmpTypeAt, uint32(kind))}
}
