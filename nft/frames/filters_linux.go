package frames

import (
	"net/netip"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// testFilter accepts test frames, and packets to the address.
func testFilter(addr netip.Addr) []bpf.Instruction {
	filter := rawsock.AllOf(testFields(addr)...)
	// The other fields take the place of the instruction that refuses.
	return append(filter[:len(filter)-1], rawsock.AllOf(toAddress(addr)...)...)
}

// testFields match a test frame in the IP version of an address.
func testFields(addr netip.Addr) []rawsock.Field {
	if addr.Is6() {
		return []rawsock.Field{rawsock.Uint16(12, unix.ETH_P_IPV6), rawsock.Byte(14+6, spec.TestProtocol), rawsock.Uint16(14+40+2, spec.TestPort)}
	}
	return []rawsock.Field{
		rawsock.Uint16(12, unix.ETH_P_IP), rawsock.Byte(14, 0x45), rawsock.Byte(14+9, spec.TestProtocol), rawsock.Uint16(14+20+2, spec.TestPort),
	}
}

// claimFilter accepts ARP packets whose sender claims the address, or neighbour advertisements of it.
func claimFilter(addr netip.Addr) []bpf.Instruction { return rawsock.AllOf(claimFields(addr)...) }

func claimFields(addr netip.Addr) []rawsock.Field {
	if addr.Is6() {
		const message = 14 + 40
		return append(rawsock.AddressAt(message+8, addr),
			rawsock.Byte(14+6, unix.IPPROTO_ICMPV6), rawsock.Byte(message, uint32(ipv6.ICMPTypeNeighborAdvertisement)))
	}
	return rawsock.AddressAt(14+14, addr)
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
