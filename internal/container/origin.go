package container

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
)

// An Origin is what this machine's conntrack knows of a TCP connection in a container.
type Origin struct {
	// Dialed is the address that the client has asked for. There is none if the connection is not tracked.
	Dialed netip.Addr
	// Quiet is the time since its last packet, or 0 if that is unknown.
	Quiet time.Duration
}

// OriginOf looks a connection up by the direction of its replies.
func OriginOf(c sockets.Connection) (Origin, error) {
	flow, err := packet{protocol: unix.IPPROTO_TCP, from: c.Local, to: c.Peer}.askConntrack(getFlow)
	if errors.Is(err, unix.ENOENT) {
		return Origin{}, nil
	}
	if err != nil {
		return Origin{}, err
	}
	addresses := attribute(attribute(flow, nl.CTA_TUPLE_ORIG), nl.CTA_TUPLE_IP)
	dialed, ok := netip.AddrFromSlice(attribute(addresses, nl.CTA_IP_V4_DST))
	if !ok {
		dialed, _ = netip.AddrFromSlice(attribute(addresses, nl.CTA_IP_V6_DST))
	}
	return Origin{Dialed: dialed, Quiet: quiet(flow)}, nil
}

// quiet goes by the flow's timeout, which each packet starts again.
func quiet(flow []byte) time.Duration {
	const (
		otherTimeouts = 300     // seconds, at most: for a flow that closes, or has data under way
		offloaded     = 1 << 14 // its packets pass conntrack by
	)
	left := number(flow, nl.CTA_TIMEOUT)
	if left <= otherTimeouts || number(flow, nl.CTA_STATUS)&offloaded != 0 {
		return 0
	}
	setting := readFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established")
	whole, _ := strconv.ParseInt(strings.TrimSpace(setting), 10, 64)
	return time.Duration(max(whole-left, 0)) * time.Second
}

func number(attributes []byte, kind uint16) int64 {
	value := attribute(attributes, kind)
	if len(value) != 4 {
		return 0
	}
	return int64(binary.BigEndian.Uint32(value))
}
