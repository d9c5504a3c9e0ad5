package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

const (
	allProtocols = unix.ETH_P_ALL
	etherMark    = 0x88b5     // for local experiments: marks of the capture
	snapLength   = 160        // of a frame: all headers and the begin of the payload
	socketBuffer = 64 << 20   // bytes that can wait to be read
	readSize     = snapLength // of one frame
)

// Capture reads every frame on a client's wire, and finds out which node answered which question.
type Capture struct {
	lab    *lab.Lab
	client *lab.Client
	conn   *packet.Conn
	marker *packet.Conn // a second socket, because a socket does not see its own frames
	done   chan struct{}

	mu   sync.Mutex
	log  *answerLog
	arps []ARP
	left []Leave
	mark uint64 // the newest mark that was read
	sent uint64 // the newest mark that was sent
	err  error
}

// StartCapture starts a capture on a client's wire.
func StartCapture(l *lab.Lab, c *lab.Client) (*Capture, error) {
	names := map[[6]byte]string{}
	for _, n := range l.Nodes {
		names[[6]byte(n.Port.MAC)] = n.Name
	}
	w := &Capture{lab: l, client: c, log: newAnswerLog([6]byte(c.Port.MAC), names), done: make(chan struct{})}
	if err := c.Do(w.open); err != nil {
		return nil, fmt.Errorf("watch %s: %w", c.Name, err)
	}
	go w.read()
	return w, nil
}

// open opens the sockets. It runs in the client's namespace.
func (w *Capture) open() error {
	ifi, err := net.InterfaceByName(w.client.Port.Device)
	if err != nil {
		return err
	}
	filter, err := bpf.Assemble(readable())
	if err != nil {
		return err
	}
	if w.conn, err = packet.Listen(ifi, packet.Raw, allProtocols, &packet.Config{Filter: filter}); err != nil {
		return err
	}
	if err := errors.Join(enlarge(w.conn), stamped(w.conn)); err != nil {
		return errors.Join(err, w.conn.Close())
	}
	if w.marker, err = packet.Listen(ifi, packet.Raw, etherMark, nil); err != nil {
		return errors.Join(err, w.conn.Close())
	}
	return nil
}

// readable is the filter of the capture. It leaves out the client's TCP segments without SYN or RST: they
// are half of all frames, and do not show which node answers.
func readable() []bpf.Instruction {
	const ip4Protocol, ip4Header, tcpFlags = 23, etherLen, 13
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 7},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: etherIP4, SkipTrue: 5},
		bpf.LoadAbsolute{Off: ip4Protocol, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_TCP, SkipTrue: 3},
		bpf.LoadMemShift{Off: ip4Header},
		bpf.LoadIndirect{Off: ip4Header + tcpFlags, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsNotSet, Val: flagSYN | flagRST, SkipTrue: 1},
		bpf.RetConstant{Val: snapLength},
		bpf.RetConstant{Val: 0},
	}
}

// enlarge gives a socket a large buffer.
func enlarge(conn syscall.Conn) error {
	return onSocket(conn, func(fd int) error {
		if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, socketBuffer) == nil {
			return nil
		}
		return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, socketBuffer)
	})
}

// stamped makes the kernel note when each frame came.
func stamped(conn syscall.Conn) error {
	return onSocket(conn, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1) })
}

func onSocket(conn syscall.Conn, do func(fd int) error) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var inner error
	err = raw.Control(func(fd uintptr) { inner = do(int(fd)) })
	return errors.Join(err, inner)
}

// read reads frames until the capture is closed.
func (w *Capture) read() {
	defer close(w.done)
	raw, err := w.conn.SyscallConn()
	frame, control := make([]byte, readSize), make([]byte, 64)
	for err == nil {
		var n, length int
		var failed error
		err = raw.Read(func(fd uintptr) bool {
			n, length, _, _, failed = unix.Recvmsg(int(fd), frame, control, unix.MSG_DONTWAIT)
			return !errors.Is(failed, unix.EAGAIN) && !errors.Is(failed, unix.EINTR)
		})
		err = errors.Join(err, failed)
		if err == nil {
			w.mu.Lock()
			w.add(frame[:n], stamp(control[:length]))
			w.mu.Unlock()
		}
	}
	if !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrClosed) {
		w.mu.Lock()
		w.err = err
		w.mu.Unlock()
	}
}

// stamp is when the kernel received a frame. The reader may have run later.
func stamp(control []byte) time.Time {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		if m.Header.Level == unix.SOL_SOCKET && m.Header.Type == unix.SCM_TIMESTAMPNS && len(m.Data) >= 16 {
			n := binary.NativeEndian
			return time.Unix(int64(n.Uint64(m.Data)), int64(n.Uint64(m.Data[8:])))
		}
	}
	return time.Now()
}

// add adds one frame.
func (w *Capture) add(b []byte, at time.Time) {
	if f, ok := parseFrame(b); ok {
		f.at = at
		w.log.add(f)
	} else if a, ok := parseARP(b); ok {
		w.arps = append(w.arps, a)
	} else if len(b) >= etherLen+8 && binary.BigEndian.Uint16(b[12:]) == etherMark {
		w.mark = binary.BigEndian.Uint64(b[etherLen:])
	} else {
		w.left = append(w.left, parseLeaves(b)...)
	}
}

// awaitAllFrames waits until every frame up to now has been read. It sends a mark and waits until
// the mark comes. Lost frames are an error.
func (w *Capture) awaitAllFrames() error {
	w.mu.Lock()
	w.sent++
	mark := w.sent
	w.mu.Unlock()
	own := w.client.Port.MAC
	frame := append(append(append([]byte{}, own...), own...), etherMark>>8, etherMark&0xff)
	frame = binary.BigEndian.AppendUint64(frame, mark)
	if _, err := w.marker.WriteTo(frame, &packet.Addr{HardwareAddr: own}); err != nil {
		return fmt.Errorf("mark the wire: %w", err)
	}
	err := lab.Poll(context.Background(), 10*time.Second, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.err == nil && w.mark < mark {
			return errors.New("mark not seen")
		}
		return nil
	})
	if err != nil {
		return err
	}
	stats, err := w.conn.Stats()
	if err == nil && stats.Drops > 0 {
		err = fmt.Errorf("%d frames missed", stats.Drops)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.err, err)
}

// Answers returns the figures for all questions of a kind so far. It fails if the capture lost
// frames.
func (w *Capture) Answers(proto Proto) (Answers, error) {
	if err := w.awaitAllFrames(); err != nil {
		return Answers{}, fmt.Errorf("capture at %s: %w", w.client.Name, err)
	}
	declared, claimed := deathsIn(w.lab)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log.declared, w.log.claimed = declared, claimed
	return w.log.answers(proto), nil
}

// Excuse allows two answers to a question if the second one comes at this time.
func (w *Capture) Excuse(from, to time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log.excused = append(w.log.excused, [2]time.Time{from, to})
}

// Refuses says whether a node's firewall resets SYNs from now on. Such a reset opens no flow and leaves no trace in
// conntrack, so in a handoff the new owner answers the same SYN. It does not count as an answer.
func (w *Capture) Refuses(node string, refuses bool) error {
	err := w.awaitAllFrames()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log.refusing[node] = refuses
	return err
}

// Answerer is the node that answered a client's question, found by its MAC. For ICMP, ports are 0.
// It knows the deaths up to the last call of Answers.
func (w *Capture) Answerer(proto Proto, client, server netip.AddrPort) (string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.log.nodeFor(proto, client, server)
}

// ARPs are all ARP frames so far.
func (w *Capture) ARPs() ([]ARP, error) {
	if err := w.awaitAllFrames(); err != nil {
		return nil, fmt.Errorf("capture at %s: %w", w.client.Name, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]ARP(nil), w.arps...), nil
}

func (w *Capture) Close() error {
	err := errors.Join(w.conn.Close(), w.marker.Close())
	<-w.done
	return err
}
