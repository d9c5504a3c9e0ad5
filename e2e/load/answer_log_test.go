package load

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/leader"
	"earshot/coordinator/lease"
)

// One client, one service and two nodes.
var (
	clientMAC = [6]byte{2, 0, 0, 0, 0, 9}
	nodeMACs  = map[string][6]byte{"n1": {2, 0, 0, 0, 0, 1}, "n2": {2, 0, 0, 0, 0, 2}}
)

// asks is a frame of the client, answers one of a node.
func asks(proto Proto, flags byte, number uint32) frame {
	return frame{
		from: clientMAC, proto: proto, flags: flags, sequence: number, id: uint64(number) * b2u(proto != TCP), request: true,
		src: netip.MustParseAddrPort("10.9.0.1:40000"), dst: netip.MustParseAddrPort("192.168.56.20:80"),
	}
}

func answers(node string, proto Proto, flags byte, number uint32) frame {
	f := asks(proto, flags, number)
	f.from, f.src, f.dst, f.request = nodeMACs[node], f.dst, f.src, false
	return f
}

// errs is an ICMP error about a frame of the client.
func errs(node string, about frame) frame {
	return frame{from: nodeMACs[node], proto: unreachable, src: about.dst, dst: about.src, about: &about}
}

func b2u(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// Second answers are told from repetitions that only look like one.
func TestSecondAnswers(t *testing.T) {
	const synAck = flagSYN | flagACK
	udp := asks(Datagram, 0, 1)
	syn, taken, fin := asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), asks(TCP, flagFIN|flagACK, 2)
	tickle := func(node string) frame {
		f := answers(node, TCP, synAck, 9)
		f.acked = 1
		return f
	}
	later := func(f frame) frame {
		f.at = f.at.Add(tickleDelay)
		return f
	}
	acks := func(node string, flags byte, acked uint32) frame {
		f := answers(node, TCP, flags, 8)
		f.acked = acked
		return f
	}
	// After a connection to n1, the client has used its port again with n2.
	reused := func(then ...frame) []frame {
		return append([]frame{syn, taken, fin, acks("n1", flagACK, 3), asks(TCP, flagSYN, 50), answers("n2", TCP, synAck, 90)}, then...)
	}
	for name, c := range map[string]struct {
		proto                           Proto
		frames                          []frame
		asked, unanswered, twice, mixed int
	}{
		"one handshake": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), answers("n1", TCP, flagACK, 8)},
			asked: 1},
		"no answer":        {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1)}, asked: 1, unanswered: 1},
		"repeated SYN":     {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7)}, asked: 1},
		"repeated SYN-ACK": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), answers("n1", TCP, synAck, 7)}, asked: 1},
		"two SYN-ACKs of one node": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), answers("n1", TCP, synAck, 9)}, asked: 1,
			twice: 1},
		"SYN-ACKs of two nodes": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), answers("n2", TCP, synAck, 7)}, asked: 1,
			twice: 1},
		"port used again": {proto: TCP, frames: []frame{
			asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), asks(TCP, flagSYN, 2), answers("n2", TCP, synAck, 9),
		}, asked: 2},
		"refused": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, flagRST|flagACK, 0)}, asked: 1},
		"taken and refused": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), answers("n2", TCP, flagRST, 0)}, asked: 1,
			mixed: 1},
		"refused and taken": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n2", TCP, flagRST, 0), answers("n1", TCP, synAck, 7)}, asked: 1,
			twice: 1},
		"taken over midway": {proto: TCP, frames: []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, synAck, 7), answers("n2", TCP, flagACK, 8)}, asked: 1,
			mixed: 1},
		"one datagram":     {proto: Datagram, frames: []frame{udp, answers("n1", Datagram, 0, 1)}, asked: 1},
		"two of one node":  {proto: Datagram, frames: []frame{udp, answers("n1", Datagram, 0, 1), answers("n1", Datagram, 0, 1)}, asked: 1, twice: 1},
		"two of two nodes": {proto: Datagram, frames: []frame{udp, answers("n1", Datagram, 0, 1), answers("n2", Datagram, 0, 1)}, asked: 1, twice: 1},
		"answer and error": {proto: Datagram, frames: []frame{udp, answers("n1", Datagram, 0, 1), errs("n2", udp)}, asked: 1, twice: 1},
		"two errors":       {proto: Datagram, frames: []frame{udp, errs("n1", udp), errs("n2", udp)}, asked: 1, twice: 1},
		"two asked, two told": {proto: Datagram, frames: []frame{udp, asks(Datagram, 0, 2), answers("n1", Datagram, 0, 1), answers("n2", Datagram, 0, 2)},
			asked: 2},
		"echo answered twice":   {proto: Echo, frames: []frame{asks(Echo, 0, 1), answers("n1", Echo, 0, 1), answers("n2", Echo, 0, 1)}, asked: 1, twice: 1},
		"what nobody asked for": {proto: TCP, frames: []frame{answers("n1", TCP, synAck, 7)}},

		"tickle of a living node's connection": {proto: TCP, frames: []frame{syn, taken, tickle("n2")}, asked: 1, mixed: 1},
		"tickle of an own connection":          {proto: TCP, frames: []frame{syn, taken, tickle("n1")}, asked: 1, twice: 1},
		"late tickle of a waiting client":      {proto: TCP, frames: []frame{syn, syn, taken, tickle("n1")}, asked: 1},
		"tickle long after the handshake":      {proto: TCP, frames: []frame{syn, syn, taken, later(tickle("n1"))}, asked: 1, twice: 1},
		"a waiting client is taken twice":      {proto: TCP, frames: []frame{syn, syn, taken, answers("n1", TCP, synAck, 9)}, asked: 1, twice: 1},
		"tickle of an own closed connection":   {proto: TCP, frames: []frame{syn, taken, fin, tickle("n1")}, asked: 1},
		"tickle of a closed connection":        {proto: TCP, frames: []frame{syn, taken, fin, tickle("n2"), answers("n2", TCP, flagRST, 8)}, asked: 1},
		"a tickler takes the connection":       {proto: TCP, frames: []frame{syn, taken, tickle("n2"), answers("n2", TCP, synAck, 5)}, asked: 1, twice: 1},
		"a closed connection is taken again":   {proto: TCP, frames: []frame{syn, taken, fin, answers("n1", TCP, synAck, 9)}, asked: 1, twice: 1},

		"a tickler's TIME-WAIT replies":   {proto: TCP, frames: reused(fin, tickle("n1"), acks("n1", flagACK, 3)), asked: 2},
		"the same without a tickle":       {proto: TCP, frames: reused(fin, acks("n1", flagACK, 3)), asked: 2, mixed: 1},
		"the same to an open connection":  {proto: TCP, frames: reused(tickle("n1"), acks("n1", flagACK, 3)), asked: 2, mixed: 1},
		"a tickler acknowledges new data": {proto: TCP, frames: reused(fin, tickle("n1"), acks("n1", flagACK, 60)), asked: 2, mixed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			names := map[[6]byte]string{}
			for node, mac := range nodeMACs {
				names[mac] = node
			}
			l := newAnswerLog(clientMAC, names)
			for _, f := range c.frames {
				l.add(f)
			}
			v := l.answers(c.proto)
			if v.Asked != c.asked || v.Unanswered != c.unanswered || len(v.Twice) != c.twice || len(v.Mixed) != c.mixed {
				t.Errorf("%+v", v)
			}
		})
	}
}

// Two answers are allowed if the second one comes at a time that is excused.
func TestExcusedAnswers(t *testing.T) {
	begin := time.Unix(1e9, 0)
	for after, want := range map[time.Duration]int{99 * time.Millisecond: 0, 100 * time.Millisecond: 1, 200 * time.Millisecond: 0} {
		l := newAnswerLog(clientMAC, map[[6]byte]string{nodeMACs["n1"]: "n1", nodeMACs["n2"]: "n2"})
		l.excused = [][2]time.Time{{begin.Add(100 * time.Millisecond), begin.Add(200 * time.Millisecond)}}
		first, second := answers("n1", Datagram, 0, 1), answers("n2", Datagram, 0, 1)
		first.at, second.at = begin, begin.Add(after)
		l.add(asks(Datagram, 0, 1))
		l.add(first)
		l.add(second)
		if v := l.answers(Datagram); v.Excused != want || len(v.Twice) != 1-want {
			t.Errorf("the second after %v: %+v", after, v)
		}
	}
}

// The reset of a firewall is no answer while the test has that firewall. Two SYN-ACKs always are two answers.
func TestAResetOfAFirewallIsNoAnswer(t *testing.T) {
	for flags, twice := range map[byte]int{flagRST | flagACK: 0, flagSYN | flagACK: 1} {
		l := newAnswerLog(clientMAC, map[[6]byte]string{nodeMACs["n1"]: "n1", nodeMACs["n2"]: "n2"})
		l.refusing["n1"] = true
		for _, f := range []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, flags, 7), answers("n2", TCP, flagSYN|flagACK, 9)} {
			l.add(f)
		}
		if v := l.answers(TCP); len(v.Twice) != twice {
			t.Errorf("flags %#x: %+v", flags, v)
		}
	}
}

// A second SYN-ACK is allowed only if the first node has died in between.
func TestASecondSYNACKNeedsADeath(t *testing.T) {
	line := func(seconds, node string) string {
		return "time=2001-09-09T01:46:" + seconds + `Z level=WARN msg="` + leader.LogDead + `" node=` + node + " term=2\n"
	}
	lost := func(seconds string) string {
		return "time=2001-09-09T01:46:" + seconds + `Z level=WARN msg="` + lease.LogLost + `"`
	}
	lapse := func(seconds string) string { return lost(seconds) + " served_by=promises" }
	for log, want := range map[string]int{
		"": 0, line("39.900", "n1"): 0, line("40.300", "n1"): 1, line("40.300", "n3"): 0, line("40.500", "n1"): 0,
		// No other lease may outlast the death.
		line("39.900", "n1") + lost("40.200"): 0,
		// It has served by promises.
		line("39.900", "n1") + lapse("40.200"): 1, line("39.900", "n1") + lapse("40.500"): 0, line("39.000", "n1") + lapse("40.200"): 0,
	} {
		l := newAnswerLog(clientMAC, map[[6]byte]string{nodeMACs["n1"]: "n1", nodeMACs["n2"]: "n2"})
		l.declared = deaths{}
		l.declared.read(deathLine, log)
		l.declared.addLapses("n1", log)
		first, second := answers("n1", TCP, flagSYN|flagACK, 7), answers("n2", TCP, flagSYN|flagACK, 9)
		first.at, second.at = time.Unix(1e9, 0), time.Unix(1e9, 4e8)
		l.add(asks(TCP, flagSYN, 1))
		l.add(first)
		l.add(second)
		tickle := answers("n2", TCP, flagSYN|flagACK, 11)
		tickle.acked = 1
		l.add(tickle)
		if v := l.answers(TCP); v.AfterDeath != want || len(v.Twice) != 1-want {
			t.Errorf("with the log %q: %+v", log, v)
		}
		if who, _ := l.nodeFor(TCP, first.dst, first.src); who != []string{"", "n1"}[want] {
			t.Errorf("with the log %q the connection is that of %q", log, who)
		}
	}
}

// Each question is listed, in the order of asking.
func TestAnswerLogListsRequestsInOrder(t *testing.T) {
	l := newAnswerLog(clientMAC, map[[6]byte]string{nodeMACs["n1"]: "n1", nodeMACs["n2"]: "n2"})
	begin := time.Unix(1e9, 0)
	for i, f := range []frame{
		asks(TCP, flagSYN, 1), asks(TCP, flagSYN, 1), answers("n1", TCP, flagSYN|flagACK, 7), answers("n2", TCP, flagACK, 8),
		asks(TCP, flagSYN, 2), asks(Datagram, 0, 3),
	} {
		f.at = begin.Add(time.Duration(i) * time.Millisecond)
		l.add(f)
	}
	all := l.questions(TCP)
	if len(all) != 2 {
		t.Fatalf("%d questions: %v", len(all), all)
	}
	first, second := all[0], all[1]
	if first.Client != asks(TCP, 0, 1).src || first.Server != asks(TCP, 0, 1).dst || first.Times != 2 ||
		!slices.Equal(first.Nodes, []string{"n1"}) || !first.Asked.Equal(begin) || !first.Answered.Equal(begin.Add(2*time.Millisecond)) {
		t.Errorf("the first: %v", first)
	}
	if second.Times != 1 || len(second.Nodes) > 0 || !second.Answered.IsZero() || !second.Asked.Equal(begin.Add(4*time.Millisecond)) {
		t.Errorf("the second: %v", second)
	}
}

// A wait lasts from the first question to the first reply, by the kernel's time.
func TestAnswerLogMeasuresWaits(t *testing.T) {
	l := newAnswerLog(clientMAC, map[[6]byte]string{nodeMACs["n1"]: "n1"})
	begin := time.Unix(1e9, 0)
	for _, f := range []struct {
		after time.Duration
		frame
	}{
		{0, asks(TCP, flagSYN, 1)}, {time.Second, asks(TCP, flagSYN, 1)}, {1003 * time.Millisecond, answers("n1", TCP, flagSYN|flagACK, 7)},
		{2 * time.Second, asks(TCP, flagSYN, 2)}, {2002 * time.Millisecond, answers("n1", TCP, flagSYN|flagACK, 9)}, {5 * time.Second, answers("n1", TCP, flagSYN|flagACK, 9)},
		{6 * time.Second, asks(TCP, flagSYN, 3)},
	} {
		f.at = begin.Add(f.after)
		l.add(f.frame)
	}
	v := l.answers(TCP)
	assert.Equal(t, []time.Duration{2 * time.Millisecond, 1003 * time.Millisecond}, v.Waits, "waits")
	if got := v.Waited(200 * time.Millisecond); !strings.HasSuffix(got, "1.003s at the latest, 1 later than 200ms") {
		t.Errorf("in words: %s", got)
	}
}

func TestTheReportOfASecondNodeHasItsFirstSegment(t *testing.T) {
	l := newAnswerLog(clientMAC, map[[6]byte]string{nodeMACs["n1"]: "n1", nodeMACs["n2"]: "n2"})
	for _, f := range []frame{asks(TCP, flagSYN, 1), answers("n1", TCP, flagSYN|flagACK, 7), answers("n2", TCP, flagACK, 8), answers("n2", TCP, flagACK, 9)} {
		l.add(f)
	}
	const want = "0s n1 SYN seq 7 ack 0; the first of a second node: 0s n2 ACK seq 8 ack 0)"
	if mixed := l.answers(TCP).Mixed; len(mixed) != 1 || !strings.HasSuffix(mixed[0], want) {
		t.Errorf("%q", mixed)
	}
}

func TestATraceHasTheSegmentsThatOpenAndClose(t *testing.T) {
	var segments trace
	for i, flags := range []uint8{flagSYN, flagACK, flagFIN | flagACK, flagRST} {
		segments.add(frame{proto: TCP, flags: flags, sequence: 1, acked: 2, at: time.Unix(int64(i), 0)}, "n1")
	}
	const want = "0s n1 SYN seq 1 ack 2, 2s n1 FIN seq 1 ack 2, 3s n1 RST seq 1 ack 2"
	assert.Equal(t, want, segments.String())
}
