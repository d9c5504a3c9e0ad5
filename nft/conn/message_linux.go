package conn

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// NetfilterHeader is the length of the header with which the body of each netfilter message begins:
// family, version and resource.
const NetfilterHeader = 4

// EachMessage gives the messages that one read returned to take. It reports whether take wants
// more.
func EachMessage(b []byte, take func(unix.NlMsghdr, []byte) bool) bool {
	native := binary.NativeEndian
	more := true
	for len(b) >= unix.SizeofNlMsghdr {
		h := unix.NlMsghdr{Len: native.Uint32(b), Type: native.Uint16(b[4:]), Flags: native.Uint16(b[6:]), Seq: native.Uint32(b[8:]), Pid: native.Uint32(b[12:])}
		if h.Len < unix.SizeofNlMsghdr || int(h.Len) > len(b) {
			break // cut off
		}
		more = take(h, b[unix.SizeofNlMsghdr:h.Len]) && more
		b = b[min(align4(int(h.Len)), len(b)):]
	}
	return more
}

// AttributesOf returns what follows the netfilter header of a message's body, which may be cut off.
func AttributesOf(body []byte) []byte { return body[min(NetfilterHeader, len(body)):] }

// EachAttribute gives the attributes of a message, or of another attribute, to take. Their types
// come without flags.
func EachAttribute(b []byte, take func(kind uint16, data []byte)) {
	for len(b) >= unix.SizeofNlAttr {
		length := int(binary.NativeEndian.Uint16(b))
		if length < unix.SizeofNlAttr || length > len(b) {
			return
		}
		take(binary.NativeEndian.Uint16(b[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER), b[unix.SizeofNlAttr:length])
		b = b[min(align4(length), len(b)):]
	}
}

// Attribute returns the data of an attribute, or nil. The path leads to it from the outside: each
// attribute is inside the one before.
func Attribute(b []byte, path ...uint16) []byte {
	for _, wanted := range path {
		var found []byte
		EachAttribute(b, func(kind uint16, data []byte) {
			if kind == wanted {
				found = data
			}
		})
		b = found
	}
	return b
}

// StartMessage appends the headers of a netfilter message. Call EndMessage with the place where it
// started when all attributes are there.
func StartMessage(b []byte, kind, flags uint16, seq uint32, family uint8, resource uint16) []byte {
	native := binary.NativeEndian
	b = native.AppendUint32(b, 0)
	b = native.AppendUint16(b, kind)
	b = native.AppendUint16(b, flags|unix.NLM_F_REQUEST)
	b = native.AppendUint32(b, seq)
	b = native.AppendUint32(b, 0)
	return append(b, netfilterHeader(family, resource)...)
}

func netfilterHeader(family uint8, resource uint16) []byte {
	return []byte{family, unix.NFNETLINK_V0, byte(resource >> 8), byte(resource)}
}

// EndMessage writes the length of a message.
func EndMessage(b []byte, start int) { binary.NativeEndian.PutUint32(b[start:], uint32(len(b)-start)) }

// AppendAttribute appends an attribute with its padding.
func AppendAttribute(b []byte, kind uint16, data ...byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(unix.SizeofNlAttr+len(data)))
	b = append(binary.NativeEndian.AppendUint16(b, kind), data...)
	return append(b, make([]byte, align4(len(data))-len(data))...)
}

// StartNested appends the header of an attribute that has attributes. Call EndNested with the place
// where it started when all of them are there.
func StartNested(b []byte, kind uint16) []byte {
	return binary.NativeEndian.AppendUint16(append(b, 0, 0), kind|unix.NLA_F_NESTED)
}

// EndNested writes the length of an attribute.
func EndNested(b []byte, start int) { binary.NativeEndian.PutUint16(b[start:], uint16(len(b)-start)) }

func align4(n int) int { return (n + 3) &^ 3 }
