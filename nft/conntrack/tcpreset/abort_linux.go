package tcpreset

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/frames/rawsock"
)

const (
	// abortsAtOnce is as many as a jump in the filter can skip.
	abortsAtOnce = 127
	// A container replies before the probe's system call returns. replyWait is for a guest or a pod on another host.
	replyWait = 50 * time.Millisecond
	// abortWaitBudget limits the sum of those waits, because the end of a drain waits, too.
	abortWaitBudget = time.Second
	// refusalWait is how long a far end has to refuse its reset.
	refusalWait = 20 * time.Millisecond
	abortBuffer = 4 << 20
)

// An Aborter resets both ends of forwarded connections (rule K7). A reset needs the exact sequence number, which
// conntrack does not report. The near end reveals it in its reply to a segment outside of its window.
//
// Each segment is sent in the name of the other end. So conntrack translates it, and firewalls know it.
type Aborter struct {
	out *Tickler
	in  *packet.Conn
	vrf int

	waitBudget time.Duration
	batch      []abortState
	bySender   map[End]*abortState
}

// NewAborter opens sockets in the current namespace. vrf is the index of the VRF for the routes, or 0.
func NewAborter(vrf int) (*Aborter, error) {
	out, err := NewTickler()
	if err != nil {
		return nil, err
	}
	for v6, fd := range out.sockets {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, abortBuffer) // for segments that wait for a neighbour
		_ = sockets.SetPriority(fd, sockets.TicklePriority)                           // without it, only a standby is mute
		if v6 {
			err = unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_TRANSPARENT, 1)
		}
	}
	if err != nil {
		out.Close()
		return nil, fmt.Errorf("open sockets for resets: %w", err)
	}
	a := &Aborter{out: out, vrf: vrf, waitBudget: abortWaitBudget, bySender: map[End]*abortState{}}
	nothing := []bpf.RawInstruction{{Op: unix.BPF_RET}}
	a.in, err = packet.Listen(&net.Interface{}, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: nothing})
	if err != nil {
		out.Close()
		return nil, fmt.Errorf("open sockets for resets: %w", err)
	}
	a.withInput(func(fd int) { _ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, abortBuffer) })
	return a, nil
}

// Close repeats the last resets that were refused, and closes the sockets. Conntrack must have the connections until
// then.
func (a *Aborter) Close() {
	a.awaitRefusals()
	a.out.Close()
	_ = a.in.Close() // nothing is lost with it
}

// Abort resets connections, and counts the ones that their near end still had. Conntrack must not check their windows.
// silent has the indexes of the connections whose near end has not replied.
func (a *Aborter) Abort(all []Forwarded) (ended int, silent []int, err error) {
	first := 0
	for some := range slices.Chunk(all, abortsAtOnce) {
		err = a.begin(some, sendersFilter(some))
		if err != nil {
			return ended, silent, fmt.Errorf("listen to connections: %w", err)
		}
		// FINs come first, because Linux limits its replies to bare ACKs and to SYNs. But a SYN passes any conntrack.
		seq := rand.Uint32()
		a.waitBudget -= a.probe(min(replyWait, a.waitBudget), abortState.silent, outOfWindow(rawsock.FIN|rawsock.ACK, seq)...)
		a.waitBudget -= a.probe(min(replyWait, a.waitBudget), abortState.silent, rawsock.TCPSegment{Flags: rawsock.SYN, Seq: seq})
		ended += a.reset()
		silent = a.appendSilent(silent, first)
		first += len(some)
	}
	return ended, silent, nil
}

// AbortByClients is Abort for connections whose server is silent, with their clients as the near ends. Clients may be
// far away, so all are probed at once.
func (a *Aborter) AbortByClients(all []Forwarded, wait time.Duration) (ended int, silent []int, err error) {
	a.awaitRefusals()
	err = a.begin(all, serversFilter(all))
	if err != nil {
		return 0, nil, fmt.Errorf("listen to clients: %w", err)
	}
	// A NAT that finds a probe invalid may reply with a reset of its own.
	a.probe(wait, abortState.lacksNumbers, outOfWindow(rawsock.ACK, rand.Uint32())...)
	ended = a.reset()
	return ended, a.appendSilent(nil, 0), nil
}

// Tickle has the near ends send an ACK, and resets nothing.
func (a *Aborter) Tickle(all []Forwarded) {
	for _, segment := range outOfWindow(rawsock.ACK, rand.Uint32()) {
		for _, c := range all {
			a.sendAs(c.Far, segment)
		}
	}
}

func (a *Aborter) appendSilent(indexes []int, first int) []int {
	for i, c := range a.batch {
		if c.silent() {
			indexes = append(indexes, first+i)
		}
	}
	return indexes
}

func (a *Aborter) awaitRefusals() { a.listen(refusalWait, func() bool { return false }) }

func (a *Aborter) begin(some []Forwarded, wanted []bpf.Instruction) error {
	clear(a.bySender)
	a.batch = make([]abortState, len(some))
	for i, c := range some {
		a.batch[i].Forwarded = c
		a.bySender[c.Near], a.bySender[c.Far] = &a.batch[i], &a.batch[i]
	}
	filter, err := bpf.Assemble(wanted)
	if err != nil {
		return err
	}
	return a.in.SetBPF(filter)
}

// probe has the near ends send an ACK. Each near end gets one segment after the other, while it is pending.
func (a *Aborter) probe(limit time.Duration, pending func(abortState) bool, segments ...rawsock.TCPSegment) (waited time.Duration) {
	for _, segment := range segments {
		for some := range slices.Chunk(a.batch, abortsAtOnce) {
			for _, c := range some {
				if pending(c) {
					a.sendAs(c.Far, segment)
				}
			}
			a.withInput(a.read)
		}
	}
	return a.listen(limit, func() bool { return !slices.ContainsFunc(a.batch, pending) })
}

// reset begins with the near ends. A near end that went on sending would overtake the reset for the far end.
func (a *Aborter) reset() (ended int) {
	for _, c := range a.batch {
		if c.open {
			// After an ACK, the conntrack of Linux 5.10 would refuse a reset for a far end that lags behind.
			a.sendAs(c.Far, rawsock.TCPSegment{Flags: rawsock.RST, Seq: c.received})
		}
	}
	a.withInput(a.read)
	for i, c := range a.batch {
		if c.open {
			a.sendAs(c.Near, rawsock.TCPSegment{Flags: rawsock.RST | rawsock.ACK, Seq: c.sent, Ack: c.received})
			a.batch[i].resetSent = true
			ended++
		}
	}
	a.withInput(a.read)
	return ended
}

func (a *Aborter) sendAs(sender End, s rawsock.TCPSegment) {
	_ = a.out.SendSegment(s, sender.Local, sender.Peer, a.vrf) // a host without a route must not hold up the others
}

// listen reads until it is done, or has waited for some time. It returns how long it has waited.
func (a *Aborter) listen(limit time.Duration, done func() bool) (waited time.Duration) {
	a.withInput(func(fd int) {
		a.read(fd)
		for began := time.Now(); !done() && waited < limit; waited = time.Since(began) {
			left := unix.NsecToTimespec(int64(limit - waited))
			_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, &left, nil) // the loop asks again
			a.read(fd)
		}
	})
	return waited
}

func (a *Aborter) withInput(use func(fd int)) {
	if raw, err := a.in.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { use(int(fd)) }) // it fails only after Close
	}
}

// read takes in what has come by now. It stops after more than the buffer holds, because a sender may be faster.
func (a *Aborter) read(fd int) {
	var headers [80]byte
	for range abortBuffer / 256 {
		length, _, err := unix.Recvfrom(fd, headers[:], unix.MSG_TRUNC)
		if err != nil {
			return
		}
		sender, s, ok := parseSegmentEnd(headers[:min(length, len(headers))], length)
		c := a.bySender[sender]
		switch {
		case !ok || c == nil:
		case sender == c.Near:
			c.hear(s)
		case c.lagsBehind(s):
			a.sendAs(c.Near, rawsock.TCPSegment{Flags: rawsock.RST | rawsock.ACK, Seq: s.Ack, Ack: s.Seq})
		}
	}
}
