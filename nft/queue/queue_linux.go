// Package queue has the packets that the kernel keeps until this node knows whether another node
// has their flow (rule P24). Without a program that reads the queue, and when it is full, the
// kernel drops them: it never lets a packet in without a verdict.
package queue

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/conntrack"
	"earshot/nft/rules"
	"earshot/nft/spec"
)

// errTaken: another program has bound our queue.
var errTaken = errors.New("the queue is taken")

var errNoQueue = &spec.UnsupportedError{Feature: "a queue for packets", Needs: "a kernel with CONFIG_NFT_QUEUE and CONFIG_NETFILTER_NETLINK_QUEUE"}

// errRunning: this process reads the queue already.
var errRunning = errors.New("the queue is being read already")

// Queue knows the packets that wait for a verdict, and the buckets that a Pass may let packets
// into. Its methods may be called from several goroutines.
type Queue struct {
	ns     *conn.Namespace
	tables *rules.Tables
	limits limits
	// hasFlows reports for each flow whether this node has it.
	hasFlows func([]spec.Flow) ([]bool, error)

	mu      sync.Mutex    // guards what follows; Decide keeps it while the kernel carries out verdicts
	socket  *socket       // nil while Read does not run
	session spec.PacketID // high half of the identifiers of this Read
	waiting map[spec.PacketID]waiting
	byAddr  addresses
	buckets map[string]buckets // by service

	reading atomic.Bool   // Read has bound the queue: the rules may queue packets
	taken   atomic.Uint64 // PacketID of the newest packet that take was given
}

type addresses = map[netip.Addr]spec.Address

// limits of the queue.
type limits struct {
	packets uint32        // that the kernel keeps at most
	buffer  int           // of the socket, in bytes; about 1 KiB a packet
	copied  uint32        // bytes of each packet
	wait    time.Duration // of a packet for its verdict, give or take a quarter
}

// A waiting packet has no verdict yet.
type waiting struct {
	flow     spec.Flow
	service  string
	bucket   hashmode.Bucket
	opens    bool
	since    time.Time
	peerOwns time.Duration // how long that verdict would hold
}

// New returns a queue that nobody reads yet. A packet waits for its verdict no longer than wait.
func New(ns *conn.Namespace, tables *rules.Tables, flows *conntrack.Table, wait time.Duration) *Queue {
	return &Queue{ns: ns, tables: tables, hasFlows: flows.Has, limits: limits{packets: 60_000, buffer: 32 << 20, copied: copied, wait: wait}}
}

// Read reads the queue until ctx ends. It calls ready once the queue is bound, and gives take the
// packets in batches. take must return soon, because nothing is read meanwhile, and must not keep
// the slice. When Read returns, the kernel drops the packets that have no verdict.
func (q *Queue) Read(ctx context.Context, ready func(), take func([]spec.QueuedPacket)) error {
	if err := q.read(ctx, ready, take); err != nil {
		return fmt.Errorf("read the packet queue: %w", err)
	}
	return nil
}

func (q *Queue) read(ctx context.Context, ready func(), take func([]spec.QueuedPacket)) error {
	s, err := q.open()
	if err != nil {
		return err
	}
	defer q.end()
	defer q.stopQueueing()
	stop := context.AfterFunc(ctx, func() { _ = s.InterruptAt(time.Unix(1, 0)) })
	defer stop()
	var batch []spec.QueuedPacket
	var renewed time.Time
	for told := false; ; {
		batch = batch[:0]
		newest := q.taken.Load()
		err := s.InterruptAt(time.Now().Add(q.limits.wait / 4))
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		err = s.receive(func(p packet) {
			newest = uint64(q.session) | uint64(p.id)
			queued, ok := q.add(p)
			if ok {
				batch = append(batch, queued)
			}
		})
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if now := time.Now(); s.bound && now.Sub(renewed) >= q.limits.wait/4 {
			q.reading.Store(true)
			if err := q.KeepQueueing(); err != nil {
				return err
			}
			renewed = now
		}
		if s.bound && !told {
			told = true
			ready()
		}
		if len(batch) > 0 {
			take(batch)
		}
		q.taken.Store(newest)
		q.expire(time.Now().Add(-q.limits.wait))
	}
}

// KeepQueueing has the rules queue packets for as long as one may wait, if the queue is ours. Call
// it when the rules may be new, too.
func (q *Queue) KeepQueueing() error {
	if !q.reading.Load() {
		return nil
	}
	return q.tables.SetQueueRead(q.limits.wait)
}

// stopQueueing has the rules drop what they would queue: another program may bind the queue.
func (q *Queue) stopQueueing() {
	q.reading.Store(false)
	_ = q.tables.SetQueueRead(0) // it also ends by itself
}

// open binds the queue.
func (q *Queue) open() (*socket, error) {
	if q.tables.QueueKind() == spec.QueueNone {
		return nil, errNoQueue
	}
	s, err := bind(q.ns, spec.QueueNumber, q.limits)
	if err != nil {
		return nil, err
	}
	begun := q.begin(s)
	if !begun {
		return nil, errors.Join(errRunning, s.Close())
	}
	return s, nil
}

func (q *Queue) begin(s *socket) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.socket != nil {
		return false
	}
	q.socket = s
	q.waiting = map[spec.PacketID]waiting{}
	q.session += 1 << 32
	q.taken.Store(uint64(q.session))
	return true
}

func (q *Queue) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	_ = q.socket.Close() // the kernel drops what waits in it
	q.socket, q.waiting = nil, nil
}

// add notes a packet. It drops one that it cannot read, or that belongs to no service (any more).
func (q *Queue) add(p packet) (spec.QueuedPacket, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	h, ok := readHead(p.payload)
	if p.leaves {
		h = h.turned()
	}
	to, known := q.byAddr[h.flow.Server.Addr()]
	if !ok || !known {
		q.drop(p.id)
		return spec.QueuedPacket{}, false
	}
	service, hash := to.Decider(uint8(h.protocol), h.serverPort())
	queued := spec.QueuedPacket{
		ID: q.session | spec.PacketID(p.id), Service: service.Name, Bucket: hash.Bucket(h.flow.Client, h.serverPort()),
		Flow: h.flow, Opens: h.opens, Leaves: p.leaves,
	}
	q.waiting[queued.ID] = waiting{queued.Flow, queued.Service, queued.Bucket, queued.Opens, time.Now(), service.PeerOwnsFor(h.flow)}
	return queued, true
}

// drop drops packets. An error means that the queue is closed, and then the kernel has dropped
// them.
func (q *Queue) drop(ids ...uint32) {
	var all []verdict
	for _, id := range ids {
		all = append(all, verdict{id, false})
	}
	_ = q.socket.send(all)
}

// expire drops the packets that have waited since before a time.
func (q *Queue) expire(before time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropWaiting(func(w waiting) bool { return w.since.Before(before) })
}

func (q *Queue) dropWaiting(which func(waiting) bool) {
	var ids []uint32
	for id, w := range q.waiting {
		if which(w) {
			delete(q.waiting, id)
			ids = append(ids, uint32(id))
		}
	}
	if len(ids) > 0 {
		q.drop(ids...)
	}
}

// Queued returns the last packet that the kernel has queued, and the last one that take was given
// or that was dropped before. The packets between them are still to be read. Both are 0 while
// nobody reads the queue.
func (q *Queue) Queued() (last, taken spec.PacketID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.socket == nil {
		return 0, 0
	}
	use, ok := readUse(q.ns, spec.QueueNumber)
	if !ok {
		return 0, 0
	}
	return q.session | spec.PacketID(uint32(use.sequence)), spec.PacketID(q.taken.Load())
}
