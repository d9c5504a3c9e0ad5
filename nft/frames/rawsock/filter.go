package rawsock

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
)

// A Field is a part of a frame, with the value that a filter demands there.
type Field struct {
	offset, size uint32
	value        uint32
}

// Byte is a field of one byte.
func Byte(offset, value uint32) Field { return Field{offset: offset, size: 1, value: value} }

// Uint16 is a field of two bytes.
func Uint16(offset, value uint32) Field { return Field{offset: offset, size: 2, value: value} }

// Uint32 is a field of four bytes.
func Uint32(offset, value uint32) Field { return Field{offset: offset, size: 4, value: value} }

// AllOf is a filter for frames in which all fields match.
func AllOf(fields ...Field) []bpf.Instruction {
	var filter []bpf.Instruction
	for i, f := range fields {
		left := uint8(2*(len(fields)-i-1) + 1) // instructions up to the one that refuses
		filter = append(filter,
			bpf.LoadAbsolute{Off: f.offset, Size: int(f.size)},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: f.value, SkipTrue: left})
	}
	return append(filter, bpf.RetConstant{Val: 0xffff}, bpf.RetConstant{Val: 0})
}

// Unless makes a filter refuse the frames in which all fields match. A frame that ends before a field does not match.
func Unless(fields []Field, filter []bpf.Instruction) []bpf.Instruction {
	var length uint32
	for _, f := range fields {
		length = max(length, f.offset+f.size)
	}
	matches := AllOf(fields...)
	matches = append(matches[:len(matches)-2], bpf.RetConstant{Val: 0}) // the filter takes the place of the refusal
	// A load beyond the frame's end would refuse it.
	longEnough := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtLen},
		bpf.JumpIf{Cond: bpf.JumpLessThan, Val: length, SkipTrue: uint8(len(matches))},
	}
	return slices.Concat(longEnough, matches, filter)
}

// AddressAt returns the fields of an address.
func AddressAt(offset uint32, addr netip.Addr) (fields []Field) {
	for part := range slices.Chunk(addr.AsSlice(), 4) {
		fields = append(fields, Uint32(offset, binary.BigEndian.Uint32(part)))
		offset += 4
	}
	return fields
}

// ToHost is the field of a frame to the interface's own MAC. Unless cannot take it.
func ToHost() Field {
	const extensions, packetHost = 0xfffff000, 0
	return Uint32(extensions+uint32(bpf.ExtType), packetHost)
}

// ToMAC returns the fields of a frame's destination.
func ToMAC(mac net.HardwareAddr) []Field {
	return []Field{Uint32(0, binary.BigEndian.Uint32(mac)), Uint16(4, uint32(binary.BigEndian.Uint16(mac[4:])))}
}
