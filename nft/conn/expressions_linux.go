package conn

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The nftables library cannot write two expressions, and others cannot add any to it. So stand-ins take
// their place, which TransactWith corrects in the library's messages.

// Forward is the expression "fwd": the frame leaves by the interface whose index is in a register. Its
// stand-in is a "dup" without an interface, which has the same attribute.
func Forward(register uint32) expr.Any { return &expr.Dup{RegAddr: register} }

// TransportChecksumOnly is the checksum type of a write into the IPv6 header. It stands in for "none", with
// which the library would leave out the flag that has the kernel correct the checksum of the payload.
const TransportChecksumOnly expr.PayloadCsumType = 0x7440

// correctExpressions replaces the stand-ins in the attributes of a rule.
func correctExpressions(rule []byte) {
	EachAttribute(Attribute(rule, unix.NFTA_RULE_EXPRESSIONS), func(_ uint16, e []byte) {
		name, data := Attribute(e, unix.NFTA_EXPR_NAME), Attribute(e, unix.NFTA_EXPR_DATA)
		switch Text(name) {
		case "dup":
			if Attribute(data, unix.NFTA_DUP_SREG_DEV) == nil {
				copy(name, "fwd")
			}
		case "payload":
			kind := Attribute(data, unix.NFTA_PAYLOAD_CSUM_TYPE)
			if len(kind) == 4 && binary.BigEndian.Uint32(kind) == uint32(TransportChecksumOnly) {
				binary.BigEndian.PutUint32(kind, unix.NFT_PAYLOAD_CSUM_NONE)
			}
		}
	})
}
