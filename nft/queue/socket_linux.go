package queue

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

const (
	// copied is how much of each packet the kernel sends us, in bytes: enough for all headers. A
	// verdict does not change the rest.
	copied = 512
	// batchSize is the most packets that judge gets, or verdicts that the kernel gets, at once.
	batchSize = 1024
)

// Messages and attributes of linux/netfilter/nfnetlink_queue.h.
const (
	subsystem      = 3 << 8 // NFNL_SUBSYS_QUEUE
	messagePacket  = subsystem
	messageVerdict = subsystem | 1
	messageConfig  = subsystem | 2

	attrPacketHeader = 1
	attrVerdict      = 2
	attrPayload      = 10
	attrWholeLength  = 13 // of a packet that was cut off

	attrCommand     = 1
	attrCopy        = 2
	attrQueueLength = 3
	attrFlagMask    = 4
	attrFlags       = 5

	commandBind         = 1
	commandUnbind       = 2
	commandUnbindFamily = 4
	copyPacket          = 2
	// flagWhole gives us packets that the network card or the kernel has joined (GSO) as one.
	// Without it, each segment comes alone, and the kernel loses all but the first of a flow that
	// it does not know yet.
	flagWhole = 1 << 2

	verdictDrop   = 0 // NF_DROP
	verdictAccept = 1 // NF_ACCEPT
)

// A socket has bound the queue, or is about to.
type socket struct {
	*conn.Netfilter
	ns     *conn.Namespace
	number uint16
	bound  bool
}

// bind asks for the queue. All settings go in one message, because packets may come as soon as the queue is bound.
// receive gets the reply, which may be an error.
func bind(ns *conn.Namespace, number uint16, l limits) (*socket, error) {
	c, err := ns.DialNetfilter(l.buffer)
	if err != nil {
		return nil, err
	}
	s := &socket{Netfilter: c, ns: ns, number: number}
	c.TolerateLoss()
	big := binary.BigEndian
	m := conn.StartMessage(nil, messageConfig, unix.NLM_F_ACK, 1, unix.AF_UNSPEC, number)
	m = conn.AppendAttribute(m, attrCommand, commandBind, 0, 0, 0)
	m = conn.AppendAttribute(m, attrCopy, append(big.AppendUint32(nil, l.copied), copyPacket)...)
	m = conn.AppendAttribute(m, attrQueueLength, big.AppendUint32(nil, l.packets)...)
	m = conn.AppendAttribute(m, attrFlagMask, big.AppendUint32(nil, flagWhole)...)
	m = conn.AppendAttribute(m, attrFlags, big.AppendUint32(nil, flagWhole)...)
	conn.EndMessage(m, 0)
	if err := s.Send(m); err != nil {
		return nil, errors.Join(fmt.Errorf("bind queue %d: %w", number, err), s.Close())
	}
	return s, nil
}

// Close unbinds the queue and closes the socket.
func (s *socket) Close() error {
	_ = s.Send(unbind(s.number)) // if this fails, closing frees the queue
	return s.Netfilter.Close()
}

// unbind returns the message that frees a queue at once. A close frees it only with the last copy of the socket, and
// a child process has one between fork and exec. The kernel refuses the message if another socket has the queue.
func unbind(number uint16) []byte {
	m := conn.StartMessage(nil, messageConfig, 0, 0, unix.AF_UNSPEC, number)
	m = conn.AppendAttribute(m, attrCommand, commandUnbind, 0, 0, 0)
	conn.EndMessage(m, 0)
	return m
}

// A packet is one that the kernel has queued.
type packet struct {
	id      uint32
	leaves  bool   // the node sends it
	payload []byte // valid only until the next message is read
	length  int    // of the whole packet
}

// receive waits for packets, and gives take the packets that are there, batchSize at most. It returns
// os.ErrDeadlineExceeded when it was interrupted.
func (s *socket) receive(take func(packet)) error {
	var refused error
	count := 0
	err := s.Receive(func(h unix.NlMsghdr, body []byte) bool {
		switch {
		case h.Type == unix.NLMSG_ERROR && !s.bound:
			refused = conn.ErrorOf(body)
			s.bound = refused == nil
		case h.Type == messagePacket && len(body) >= conn.NetfilterHeader:
			if p, ok := readPacket(body[conn.NetfilterHeader:]); ok {
				take(p)
				count++
			}
		} // other errors are about verdicts on packets that are gone
		return refused == nil && count < batchSize
	})
	if errors.Is(err, unix.ENOBUFS) {
		err = nil // the kernel has dropped what did not fit
	}
	if refused != nil {
		return fmt.Errorf("bind queue %d: %w", s.number, s.whoHas(refused))
	}
	return err
}

func readPacket(attributes []byte) (p packet, ok bool) {
	conn.EachAttribute(attributes, func(kind uint16, data []byte) {
		switch {
		case kind == attrPacketHeader && len(data) >= 7: // number, protocol, hook
			p.id = binary.BigEndian.Uint32(data)
			p.leaves = data[6] != unix.NF_INET_PRE_ROUTING
			ok = true
		case kind == attrPayload:
			p.payload = data
			p.length = max(p.length, len(data))
		case kind == attrWholeLength && len(data) == 4:
			p.length = int(binary.BigEndian.Uint32(data))
		}
	})
	return p, ok
}

// A verdict lets a packet go on, or drops it.
type verdict struct {
	id     uint32
	accept bool
}

// send gives the kernel verdicts. When it returns, accepted packets have gone all their way. The
// oldest come first, because the kernel looks for each packet from that end.
func (s *socket) send(all []verdict) error {
	slices.SortFunc(all, func(a, b verdict) int { return cmp.Compare(a.id, b.id) })
	var m []byte
	for some := range slices.Chunk(all, batchSize) {
		m = m[:0]
		for _, v := range some {
			what := byte(verdictDrop)
			if v.accept {
				what = verdictAccept
			}
			m = appendVerdict(m, messageVerdict, s.number, what, v.id)
		}
		if err := s.Send(m); err != nil {
			return err
		}
	}
	return nil
}

func appendVerdict(m []byte, message, queue uint16, verdict byte, id uint32) []byte {
	start := len(m)
	data := [8]byte{3: verdict}
	binary.BigEndian.PutUint32(data[4:], id)
	m = conn.StartMessage(m, message, 0, 0, unix.AF_UNSPEC, queue)
	m = conn.AppendAttribute(m, attrVerdict, data[:]...)
	conn.EndMessage(m, start)
	return m
}

// whoHas explains the kernel's refusal to bind a queue that another program has.
func (s *socket) whoHas(refusal error) error {
	use, taken := readUse(s.ns, s.number)
	if !taken {
		return refusal
	}
	return fmt.Errorf("%w by the program with netlink port %d, which is mostly its process id: end that program, or have it use another queue: %w", errTaken, use.owner, refusal)
}

// use is what the kernel counts about our queue.
type use struct {
	owner    uint32 // netlink port of the program that has bound it
	lost     uint64 // packets, because the queue or its socket was full
	sequence uint64 // number of packets that came, and the number of the last one
}

// readUse reads the line about a queue. ok is false if no program has bound it.
func readUse(ns *conn.Namespace, queue uint16) (u use, ok bool) {
	var text []byte
	err := ns.Do(func() error {
		var err error
		text, err = os.ReadFile("/proc/thread-self/net/netfilter/nfnetlink_queue")
		return err
	})
	if err != nil {
		return u, false
	}
	for line := range strings.Lines(string(text)) {
		// Number, port, waiting, what is copied (2), and the two kinds of loss: the queue was full,
		// the socket was.
		var number, waiting, mode, length, full, unsent uint64
		n, _ := fmt.Sscan(line, &number, &u.owner, &waiting, &mode, &length, &full, &unsent, &u.sequence)
		if n == 8 && number == uint64(queue) {
			u.lost = full + unsent
			return u, true
		}
	}
	return use{}, false
}

// Served reports whether the kernel gives packets to programs at all. It sends a request that
// kernels accept and ignore.
func Served(ns *conn.Namespace) bool {
	c, err := ns.DialNetfilter(1 << 12)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }() // nothing is lost with it
	m := conn.StartMessage(nil, messageConfig, unix.NLM_F_ACK, 0, unix.AF_UNSPEC, 0)
	m = conn.AppendAttribute(m, attrCommand, commandUnbindFamily, 0, 0, 0)
	conn.EndMessage(m, 0)
	err = c.Converse(m, 1, func(_ int, _ uint16, body []byte) error { return conn.ErrorOf(body) })
	return err == nil
}
