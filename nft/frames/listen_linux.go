package frames

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// listen opens a socket for the frames of a protocol that pass the filter. It does not see the frames
// that this host sends. With ETH_P_ALL it sees frames before our rules do, and costs time for each.
func listen(ifi *net.Interface, protocol int, wanted []bpf.Instruction) (*packet.Conn, error) {
	filter, err := bpf.Assemble(append([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: uint8(len(wanted) - 1)},
	}, wanted...))
	if err != nil {
		return nil, err
	}
	conn, err := packet.Listen(ifi, packet.Raw, protocol, &packet.Config{Filter: filter})
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w (needs CAP_NET_RAW)", err)
	}
	if err == nil {
		sockets.Prefer(conn)
	}
	return conn, err
}

// listenAgain is the time after which listening starts again if the interface went away.
const listenAgain = time.Second

// again calls listen until ctx is done.
func again(ctx context.Context, listen func()) {
	for {
		listen()
		select {
		case <-ctx.Done():
			return
		case <-time.After(listenAgain):
		}
	}
}

// A field of a frame must have the value.
type field struct {
	offset, size uint32
	value        uint32
}

// allOf is a filter for frames in which all fields match.
func allOf(fields ...field) []bpf.Instruction {
	var filter []bpf.Instruction
	for i, f := range fields {
		left := uint8(2*(len(fields)-i-1) + 1) // instructions up to the one that refuses
		filter = append(filter,
			bpf.LoadAbsolute{Off: f.offset, Size: int(f.size)},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: f.value, SkipTrue: left})
	}
	return append(filter, bpf.RetConstant{Val: 0xffff}, bpf.RetConstant{Val: 0})
}

// testFilter accepts test frames, and packets to the address.
func testFilter(addr netip.Addr) []bpf.Instruction {
	version, to := field{12, 2, unix.ETH_P_IP}, addressAt(14+16, addr)
	tests := []field{version, {14, 1, 0x45}, {14 + 9, 1, spec.TestProtocol}, {14 + 20 + 2, 2, spec.TestPort}}
	if addr.Is6() {
		version, to = field{12, 2, unix.ETH_P_IPV6}, addressAt(14+24, addr)
		tests = []field{version, {14 + 6, 1, spec.TestProtocol}, {14 + 40 + 2, 2, spec.TestPort}}
	}
	filter := allOf(tests...)
	// The other fields take the place of the instruction that refuses.
	return append(filter[:len(filter)-1], allOf(slices.Insert(to, 0, version)...)...)
}

// claimFilter accepts ARP packets whose sender claims the address, or neighbour advertisements of it.
func claimFilter(addr netip.Addr) []bpf.Instruction { return allOf(claimFields(addr)...) }

func claimFields(addr netip.Addr) []field {
	if addr.Is6() {
		const message = 14 + 40
		return append(addressAt(message+8, addr),
			field{14 + 6, 1, unix.IPPROTO_ICMPV6}, field{message, 1, uint32(ipv6.ICMPTypeNeighborAdvertisement)})
	}
	return addressAt(14+14, addr)
}

// addressAt returns the fields of an address.
func addressAt(offset uint32, addr netip.Addr) (fields []field) {
	for part := range slices.Chunk(addr.AsSlice(), 4) {
		fields = append(fields, field{offset, 4, binary.BigEndian.Uint32(part)})
		offset += 4
	}
	return fields
}

// tapFilter accepts IGMP or, for IPv6, ICMPv6 behind a hop-by-hop header, which MLD always has. It also
// accepts the protocol of test frames and beacons.
func tapFilter(v6 bool) []bpf.Instruction {
	if !v6 {
		return []bpf.Instruction{
			bpf.LoadAbsolute{Off: 14 + 9, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_IGMP, SkipTrue: 1},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: spec.TestProtocol, SkipTrue: 1},
			bpf.RetConstant{Val: 0xffff},
			bpf.RetConstant{Val: 0},
		}
	}
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 14 + 6, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: spec.TestProtocol, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_HOPOPTS, SkipTrue: 3},
		bpf.LoadAbsolute{Off: 14 + 40, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_ICMPV6, SkipTrue: 1},
		bpf.RetConstant{Val: 0xffff},
		bpf.RetConstant{Val: 0},
	}
}
