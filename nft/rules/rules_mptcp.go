package rules

import (
	"fmt"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Connections to a virtual IP fall back from MPTCP to TCP (rule K9). A reset ends only a subflow, and to end the
// connection takes a key that dies with the node. Further subflows would hash to other nodes anyway.

const (
	chainNoMPTCP = "no_mptcp"

	optionMPTCP = 30
	// mpCapableSize is the size of the option MP_CAPABLE in a SYN-ACK. Linux writes that option last.
	mpCapableSize = 12
)

// declineMPTCP sends each SYN-ACK that accepts MPTCP to noMPTCPChain.
func declineMPTCP() rule {
	offered := clause{"tcp option mptcp exists", []expr.Any{
		&expr.Exthdr{Op: expr.ExthdrOpTcpopt, Type: optionMPTCP, Len: 1, Flags: unix.NFT_EXTHDR_F_PRESENT, DestRegister: reg}, equal(1),
	}}
	return when(isTCP(), isSYNACK(), offered, jump(chainNoMPTCP))
}

// noMPTCPChain turns MP_CAPABLE into an unassigned option, which the client ignores. Its kind gains what its version
// loses, so the checksum stays right. Kernels before 5.18 cannot remove an option.
func noMPTCPChain() chain {
	const shortestHeader, longestHeader = 36, 60
	capable := []byte{optionMPTCP, mpCapableSize, 1}
	unassigned := []byte{optionMPTCP + 1, mpCapableSize, 0}
	c := chain{name: chainNoMPTCP}
	for header := uint32(shortestHeader); header <= longestHeader; header += 4 {
		at := header - mpCapableSize
		ofLength := clause{fmt.Sprintf("tcp doff %d", header/4), []expr.Any{
			load(expr.PayloadBaseTransportHeader, 12, 1), masked(0xf0), equal(byte(header / 4 << 4)),
		}}
		replace := clause{fmt.Sprintf("@th,%d,24 0x%x @th,%[1]d,24 set 0x%[3]x", 8*at, capable, unassigned), []expr.Any{
			load(expr.PayloadBaseTransportHeader, at, 3), equal(capable...),
			&expr.Immediate{Register: reg, Data: unassigned}, store(expr.PayloadBaseTransportHeader, at, 3),
		}}
		c.rules = append(c.rules, when(isTCP(), ofLength, replace))
	}
	return c
}
