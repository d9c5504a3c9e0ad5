package rules

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/google/nftables/expr"
)

// A node that was away has missed SYNs. Its conntrack may take another node's connection for an ended one from the
// same port, and its kernel would reset that (rule G9). The segment must pass, because the last ACK of a connection
// looks the same. So the rules note its client, and drop the reset.

const (
	chainReuse         = "reuse"
	chainReuseUnleased = "reuse_unleased"
	setReused          = "reused"
	// reusedTime covers the way to a server behind DNAT, and back.
	reusedTime = 100 * time.Millisecond
)

// No rule can read the TCP state of an entry, but its timeout shows it. These are the kernel's defaults. An entry
// falls back to them when a firewall flushes the ruleset. Those of open connections begin at five minutes.
const (
	usualTimeWait  = 2 * time.Minute
	usualCloseWait = time.Minute
)

// addReuse adds the chains that note those clients.
func (t *table) addReuse(grace bool, by means) {
	closeWait := cmp.Or(time.Duration(by.timeouts[expr.CtStateTCPCLOSEWAIT])*time.Second, usualCloseWait)
	rules := []rule{
		when(ctExpiresAfter(closeWait-time.Second), ctExpiresBefore(closeWait+time.Second), back()).because("half closed: a client that writes needs its reset"),
	}
	for _, v6 := range []bool{false, true} {
		reused := ofFamily(setReused, v6)
		t.sets = append(t.sets, clientSet(reused, v6, mostStrays))
		rules = append(rules, when(isIP(inet, v6), noted(reused, clientOf(source(), v6), reusedTime)))
	}
	t.chains = append(t.chains, chain{name: chainReuse, rules: rules})
	if grace { // without a lease, another node may have any bucket
		t.chains = append(t.chains, chain{name: chainReuseUnleased, rules: append(returnUnderLease(), when(goTo(chainReuse)))})
	}
}

// afterTheEnd has the segments of an ended connection visit a chain.
func afterTheEnd(visit string) rule {
	return when(isTCP(), ctStatusAssured(), ctExpiresBefore(usualTimeWait+time.Second), plainACK(), jump(visit))
}

// dropResetOfReused is for the packets that leave. Without a socket, the kernel's reset has no ACK.
func dropResetOfReused(v6 bool) rule {
	return dropped("ended here: another node may have the port", isIP(inet, v6), isTCP(), bareRST(), clientOf(dest(), v6), inSet(ofFamily(setReused, v6)))
}

func ctExpiresBefore(limit time.Duration) clause { return ctExpiration("<", expr.CmpOpLt, limit) }
func ctExpiresAfter(limit time.Duration) clause  { return ctExpiration(">", expr.CmpOpGt, limit) }

func ctExpiration(sign string, op expr.CmpOp, limit time.Duration) clause {
	return clause{fmt.Sprintf("ct expiration %s %v", sign, limit), []expr.Any{
		&expr.Ct{Key: expr.CtKeyEXPIRATION, Register: reg},
		&expr.Byteorder{SourceRegister: reg, DestRegister: reg, Op: expr.ByteorderHton, Len: 4, Size: 4},
		&expr.Cmp{Op: op, Register: reg, Data: binary.BigEndian.AppendUint32(nil, uint32(limit.Milliseconds()))},
	}}
}
