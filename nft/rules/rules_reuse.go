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
	chainReuseWriter   = "reuse_writer"
	chainReuseIdle     = "reuse_idle"
	chainReuseNote     = "reuse_note"
	setReused          = "reused"
	setWriters         = "writers"
	// These sets have sequence numbers without their clients: nft 0.9.8 cannot load a plain number in a concatenation.
	setWritten = "written"
	setAcked   = "acked"
	// reusedTime covers the way to a server behind DNAT, and back.
	reusedTime = 100 * time.Millisecond
	// writerTime covers three retransmissions of a client whose timeout begins at a second.
	writerTime = 10 * time.Second
	// headersSize is more than the headers of a segment. A shorter one has data only at the end of a write, with PSH.
	headersSize = 128
)

// No rule can read the TCP state of an entry, but its timeout shows it. These are the kernel's defaults. An entry falls
// back to them when a firewall flushes the ruleset. The timeouts of open connections begin at five minutes.
const (
	usualTimeWait  = 2 * time.Minute
	usualCloseWait = time.Minute
)

// addReuse adds the chains that note the clients whose segments match an ended entry.
func (t *table) addReuse(grace bool, env environment) {
	var note []rule
	for _, v6 := range []bool{false, true} {
		reused := ofFamily(setReused, v6)
		t.sets = append(t.sets, clientSet(reused, v6, maxStrays), clientSet(ofFamily(setWriters, v6), v6, maxStrays))
		note = append(note, when(isIP(inet, v6), noted(reused, clientOf(source(), v6), reusedTime)))
	}
	for _, name := range []string{setWritten, setAcked} {
		t.sets = append(t.sets, ofType(typeofSequence(), set{name: name, timeout: true, dynamic: true, size: maxStrays}))
	}
	closeWait := cmp.Or(time.Duration(env.timeouts[expr.CtStateTCPCLOSEWAIT])*time.Second, usualCloseWait)
	t.chains = append(t.chains, reuseChain(closeWait),
		repeatChain(chainReuseWriter, tcpSequence(), setWritten, writerTime),
		repeatChain(chainReuseIdle, tcpAckSequence(), setAcked, closeWait+time.Second),
		chain{name: chainReuseNote, rules: note})
	if grace { // without a lease, another node may have any bucket
		t.chains = append(t.chains, chain{name: chainReuseUnleased, rules: append(returnUnderLease(), when(goTo(chainReuse)))})
	}
}

// reuseChain finds the clients of half-closed connections, which may need a reset to learn of the end. It remembers the
// clients that write, because conntrack closes the entry at a reset, even if the reset is dropped.
func reuseChain(closeWait time.Duration) chain {
	from, to := ctExpiresAfter(closeWait-time.Second), ctExpiresBefore(closeWait+time.Second)
	rules := []rule{
		when(isTCP(), noPSH(), shorterThan(headersSize), from, to, goTo(chainReuseIdle)).because("half closed, no data"),
		when(isTCP(), noPSH(), shorterThan(headersSize), goTo(chainReuseNote)).because("no data"),
	}
	for _, v6 := range []bool{false, true} {
		writers := ofFamily(setWriters, v6)
		ip := isIP(inet, v6)
		client := clientOf(source(), v6)
		rules = append(rules,
			when(from, to, ip, noted(writers, client, writerTime)).because("half closed"),
			when(ip, client, inSet(writers), goTo(chainReuseWriter)))
	}
	return chain{name: chainReuse, rules: append(rules, when(from, to, back()).because("too many writers"), when(goTo(chainReuseNote)))}
}

// repeatChain lets the reset leave when the client of a half-closed connection repeats a sequence number, in a
// retransmission or a keepalive. A client that another node serves makes progress. Only the first segment after a pause
// counts, so no transfer fills the set.
func repeatChain(name string, number clause, seen string, lasts time.Duration) chain {
	var rules []rule
	for _, v6 := range []bool{false, true} {
		rules = append(rules, when(isIP(inet, v6), clientOf(source(), v6), inSet(ofFamily(setReused, v6)), goTo(chainReuseNote)))
	}
	return chain{name: name, rules: append(rules,
		when(isTCP(), number, inSet(seen), noted(seen, number, lasts), back()).because("no progress: the client needs its reset"),
		when(isTCP(), noted(seen, number, lasts), goTo(chainReuseNote)))}
}

// endedConnectionRule sends the segments of an ended connection through a chain.
func endedConnectionRule(visit string) rule {
	return when(isTCP(), ctStatusAssured(), ctExpiresBefore(usualTimeWait+time.Second), plainACK(), jump(visit))
}

// dropResetOfReused drops an outgoing reset to a client that was just noted. It matches only the reset that the kernel
// sends without a socket, which has no ACK.
func dropResetOfReused(v6 bool) rule {
	return dropped("ended here: another node may have the port", isIP(inet, v6), isTCP(), bareRST(), clientOf(dest(), v6), inSet(ofFamily(setReused, v6)))
}

func noPSH() clause { return withoutFlag("psh", flagPSH) }

func tcpSequence() clause {
	return clause{"tcp sequence", []expr.Any{load(expr.PayloadBaseTransportHeader, 4, 4)}}
}

func tcpAckSequence() clause {
	return clause{"tcp ackseq", []expr.Any{load(expr.PayloadBaseTransportHeader, 8, 4)}}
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
