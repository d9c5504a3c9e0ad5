package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

const (
	// keptCopied is how much of a kept packet the kernel sends us: the headers of IPv6 and of TCP with all options.
	keptCopied = 128

	messageVerdictBatch = subsystem | 3
	// verdictRepeat is NF_REPEAT: the packet meets our rules again, as if it came now. So whenever this process is
	// stopped, no verdict lets in what the map or the lease forbids.
	verdictRepeat = 4
)

// Kept is the queue of the packets that the rules keep for a failover (rule K2). It is for one goroutine.
//
// Nobody waits for its socket. In Go's poller, each packet would wake the process, which costs five times as much
// as reading it.
type Kept struct {
	queue *Queue
	fd    int // -1 while it is closed
	most  int // packets in the kernel
	batch *batch
}

// Kept returns the second queue. It is not open yet.
func (q *Queue) Kept() *Kept { return &Kept{queue: q, fd: -1, batch: newBatch()} }

// Open binds the queue, with room for the given number of SYNs a second.
func (k *Kept) Open(syns int) error {
	if k.queue.tables.QueueKind() == spec.QueueNone {
		return errNoQueue
	}
	perSecond := 5 * syns // with ends and datagrams
	k.most = perSecond * int(1+spec.LongestKept/time.Second)
	s, err := bind(k.queue.ns, spec.KeepQueueNumber, limits{packets: uint32(k.most), buffer: perSecond << 10, copied: keptCopied})
	if err != nil {
		return err
	}
	if err := k.adopt(s); err != nil {
		return errors.Join(err, s.Close())
	}
	_ = s.Netfilter.Close() // without an unbind, because the copy keeps the queue
	return nil
}

// adopt waits until the queue is bound, and takes a copy of the socket.
func (k *Kept) adopt(s *socket) error {
	if err := s.InterruptAt(time.Now().Add(conn.RequestTimeout)); err != nil {
		return err
	}
	for !s.bound {
		if err := s.receive(func(packet) {}); err != nil { // the first DropUpTo takes these with it
			return err
		}
	}
	var failed error
	err := s.Raw().Control(func(fd uintptr) { k.fd, failed = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) }) // the copy is in no poller
	return errors.Join(err, failed)
}

// Close lets go of the queue. The kernel drops what waits in it.
func (k *Kept) Close() {
	if k.fd >= 0 {
		_ = k.send(unbind(spec.KeepQueueNumber)) // if this fails, closing frees the queue
		_ = unix.Close(k.fd)                     // nothing was written that could be lost
		k.fd = -1
	}
}

// Read gives take the packets that have come since the last call, the oldest first. It does not wait.
func (k *Kept) Read(take func(spec.KeptPacket)) error {
	k.queue.mu.Lock()
	byAddr := k.queue.byAddr // it is replaced, and never changed
	k.queue.mu.Unlock()
	one := func(h unix.NlMsghdr, body []byte) bool {
		if h.Type != messagePacket { // an error about a packet that is gone
			return true
		}
		if p, ok := readPacket(conn.AttributesOf(body)); ok {
			take(keptPacket(p, byAddr))
		}
		return true
	}
	for range 1 + k.most/readAtOnce {
		err := k.batch.read(k.fd, func(datagram []byte) { conn.EachMessage(datagram, one) })
		switch {
		case errors.Is(err, unix.EAGAIN):
			return nil
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.ENOBUFS): // the kernel has dropped what did not fit
			continue
		case err != nil:
			return fmt.Errorf("read queue %d: %w", spec.KeepQueueNumber, err)
		}
	}
	return nil
}

func keptPacket(p packet, byAddr addresses) spec.KeptPacket {
	h, ok := readHead(p.payload)
	if p.leaves {
		h = h.turned()
	}
	to, known := byAddr[h.flow.Server.Addr()]
	if !ok || !known {
		return spec.KeptPacket{ID: p.id}
	}
	service, hash := to.Decider(uint8(h.protocol), h.serverPort())
	kept := spec.KeptPacket{ID: p.id, Service: service.Name, Bucket: hash.Bucket(h.flow.Client, h.serverPort()), Flow: h.flow}
	switch {
	case p.leaves, h.protocol == spec.UDP && service.RepeatUDP:
		kept.Kind = spec.KeptDatagram
	case h.protocol != spec.TCP:
	case !h.opens:
		kept.Kind = spec.KeptEnd
	default:
		segment := p.payload[len(p.payload)-h.transport:]
		kept.Kind = spec.KeptFastOpen
		kept.Seq = binary.BigEndian.Uint32(segment[4:])
		if len(p.payload) == p.length && plainSYN(segment) {
			kept.Kind = spec.KeptSYN
		}
	}
	return kept
}

// plainSYN reports whether a whole segment has neither data nor a cookie of TCP Fast Open.
func plainSYN(segment []byte) bool {
	const header, end, noOperation, fastOpen, experiment = 20, 0, 1, 34, 254
	if length := int(segment[12]>>4) * 4; length < header || length != len(segment) {
		return false
	}
	for options := segment[header:]; len(options) > 0 && options[0] != end; {
		length := 1
		if kind := options[0]; kind != noOperation {
			if len(options) < 2 {
				return false
			}
			length = int(options[1])
			// Without a cookie, the option only asks for one.
			if length < 2 || length > len(options) || kind == fastOpen && length > 2 || kind == experiment && length > 4 {
				return false
			}
		}
		options = options[length:]
	}
	return true
}

// Release has packets meet the rules again. Give the oldest first: the kernel looks for each from that end.
func (k *Kept) Release(ids []uint32) error {
	for some := range slices.Chunk(ids, batchSize) {
		var m []byte
		for _, id := range some {
			m = appendVerdict(m, messageVerdict, spec.KeepQueueNumber, verdictRepeat, id)
		}
		if err := k.send(m); err != nil {
			return err
		}
	}
	return nil
}

// DropUpTo drops a packet and all that came before it.
func (k *Kept) DropUpTo(id uint32) error {
	return k.send(appendVerdict(nil, messageVerdictBatch, spec.KeepQueueNumber, verdictDrop, id))
}

func (k *Kept) send(messages []byte) error {
	if err := unix.Sendto(k.fd, messages, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return fmt.Errorf("decide about packets in queue %d: %w", spec.KeepQueueNumber, err)
	}
	return nil
}
