package handoff

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// queueLimit is how long a packet waits for its verdict. After that it is dropped, and its
	// client has sent it again or will soon.
	queueLimit = time.Second
	// queueRetry is the time between two checks of packets that wait for a release, or for a reply that did not come.
	queueRetry = 20 * time.Millisecond
)

// packetQueue decides about the packets that the kernel queues (P24): it asks the former
// owners which flows are theirs. An error costs a delay, and never leads to a wrong verdict.
type packetQueue struct {
	*shared
	wake       chan struct{}
	trouble    protocol.Trouble
	afterDeath afterDeath // belongs to the goroutine of run
	lists      flowLists

	mu        sync.Mutex
	waiting   []queuedPacket
	inFlight  map[string]int  // requests without a reply yet, by the nodes that are asked
	throttled map[string]bool // the nodes for which a query had to wait
	// withoutVerdict are the packets that wait, and the packets about which nodes are being asked.
	withoutVerdict map[spec.PacketID]queuedPacket
}

func newPacketQueue(s *shared, wake chan struct{}) *packetQueue {
	return &packetQueue{
		shared: s, wake: wake,
		inFlight: map[string]int{}, throttled: map[string]bool{}, withoutVerdict: map[spec.PacketID]queuedPacket{},
	}
}

type queuedPacket struct {
	spec.QueuedPacket
	came time.Time
	// others are the nodes that had a role in the bucket while the packet waited, and so may have served it. since is
	// the state in which the first of them was seen.
	others []string
	since  *cluster.State
}

// noteOthers adds the other nodes that have a role in the packet's bucket.
func (p *queuedPacket) noteOthers(st *cluster.State, node string) {
	for _, name := range othersIn(st.Services[p.Service].Map.At(p.Bucket), node) {
		if !slices.Contains(p.others, name) {
			p.others = append(slices.Clip(p.others), name)
			p.since = cmp.Or(p.since, st)
		}
	}
}

// read reads packets from the kernel's queue until ctx ends.
func (q *packetQueue) read(ctx context.Context) error {
	for q.Kernel.QueueKind() != spec.QueueNone {
		err := q.Kernel.ReadQueue(ctx, func() { q.note(nil) }, q.take)
		if ctx.Err() != nil {
			return nil
		}
		q.note(err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
	<-ctx.Done()
	return nil
}

// note keeps an error for the status, and logs it once.
func (q *packetQueue) note(err error) {
	news := q.trouble.Note(err)
	if news && err != nil {
		q.Log.Error("cannot queue packets: new connections are delayed while clients move between nodes", "error", err)
	}
}

// take accepts packets that the kernel has queued.
func (q *packetQueue) take(packets []spec.QueuedPacket) {
	now := time.Now()
	q.mu.Lock()
	for _, p := range packets {
		q.waiting = append(q.waiting, queuedPacket{QueuedPacket: p, came: now})
		q.withoutVerdict[p.ID] = queuedPacket{QueuedPacket: p, came: now}
	}
	q.mu.Unlock()
	protocol.Signal(q.wake)
}

// run decides about packets until ctx ends.
func (q *packetQueue) run(ctx context.Context) error {
	changed, cancel := q.Store.Changed()
	defer cancel()
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-q.wake:
		case <-retry.C:
		}
		packetsLeft := q.look(ctx)
		if packetsLeft {
			retry.Reset(queueRetry)
		}
	}
}

// look decides about all packets that wait, as far as it can without asking. It has other nodes
// asked about the rest, and reports whether it must look again soon.
func (q *packetQueue) look(ctx context.Context) bool {
	q.mu.Lock()
	packets := q.waiting
	q.waiting = nil
	q.mu.Unlock()
	st, known, o := q.Store.State(), q.Board.All(), q.openBuckets()
	now := time.Now()
	q.followDeaths(st, now)
	var decisions []spec.Decision
	var left []queuedPacket
	var queries []flowQuery
	leased := len(packets) > 0 && q.Lease.Left(now) > 0
	// After a restart, the kernel queues by a map that the state may not have yet. An old state lacks former owners (P11).
	replays := o.index == 0 || st.Index < o.index
	for _, p := range packets {
		next, guarded := q.guard.stepFor(p, leased)
		if replays && !guarded {
			next = stepWait
		}
		if guarded || replays {
			switch {
			case next == stepPass:
				decisions = append(decisions, spec.Decision{ID: p.ID, Verdict: spec.Pass})
			case next == stepWait && now.Sub(p.came) <= queueLimit:
				left = append(left, p)
			default:
				decisions = append(decisions, spec.Decision{ID: p.ID, Verdict: spec.Drop})
			}
			continue
		}
		next, nodes := stepFor(st, q.Node, known, o, p.QueuedPacket)
		if next == stepAsk || next == stepWait {
			p.noteOthers(st, q.Node)
		}
		late := next == stepPass && len(p.others) > 0 // their drains have ended meanwhile
		timedOut := (next != stepPass || late) && now.Sub(p.came) > queueLimit
		nobodyToAsk := late && slices.ContainsFunc(p.others, func(name string) bool { return hasDied(p.since, st.Nodes[name]) })
		switch {
		case next == stepKnown:
			decisions = append(decisions, spec.Decision{ID: p.ID, Verdict: spec.IfKnown})
		case next == stepDrop || timedOut || nobodyToAsk || q.afterDeath.mayHaveServed(st, p, next, now):
			decisions = append(decisions, spec.Decision{ID: p.ID, Verdict: spec.Drop})
		case late:
			queries = append(queries, flowQuery{queuedPacket: p, nodes: p.others, asOf: st, late: true})
		case next == stepPass:
			decisions = append(decisions, spec.Decision{ID: p.ID, Verdict: spec.Pass})
		case next == stepWait:
			left = append(left, p)
		default:
			queries = append(queries, flowQuery{queuedPacket: p, nodes: nodes, asOf: st})
		}
	}
	q.decide(decisions)
	for nodes, some := range byNodes(queries) {
		asked := q.ask(ctx, nodes, some)
		if asked {
			continue
		}
		for _, one := range some {
			left = append(left, one.queuedPacket)
		}
	}
	return q.putBack(left)
}

// followDeaths has the kernel forget which flows are another node's, if a node has died or has
// ended a drain. Its flows are nobody's now, and their next packets have to be asked about again.
func (q *packetQueue) followDeaths(st *cluster.State, now time.Time) {
	ended := drainEnded(q.afterDeath.last, st, q.Node)
	died := q.afterDeath.look(st, now)
	if died {
		q.afterDeath.queued, _ = q.Kernel.Queued()
	}
	if !died && !ended {
		return
	}
	if err := q.Kernel.ForgetPeerFlows(); err != nil {
		q.repeats.Warn(q.Log, "cannot take over the flows of a failed or drained node at once: they get no answer for some seconds", "error", err)
	}
}

// putBack has packets looked at again, and reports whether there are any. A packet that a server
// sends does not wait, because it fills the server's socket: it is dropped.
func (q *packetQueue) putBack(packets []queuedPacket) bool {
	var decisions []spec.Decision
	packets = slices.DeleteFunc(packets, func(p queuedPacket) bool {
		if p.Leaves {
			decisions = append(decisions, spec.Decision{ID: p.ID, Verdict: spec.Drop})
		}
		return p.Leaves
	})
	q.decide(decisions)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(packets, q.waiting...)
	return len(packets) > 0
}

func (q *packetQueue) decide(decisions []spec.Decision) {
	if len(decisions) == 0 {
		return
	}
	if err := q.Kernel.Decide(decisions); err != nil {
		q.repeats.Warn(q.Log, "cannot release queued packets: their clients have to retransmit", "error", err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, d := range decisions {
		delete(q.withoutVerdict, d.ID)
	}
}

// undecided implements undecidedPackets. The kernel is asked first: a packet that is read meanwhile then either has a
// verdict, or is in withoutVerdict.
func (q *packetQueue) undecided() undecided {
	newest, read := q.Kernel.Queued()
	all := undecided{newest, read, map[bucketID]spec.PacketID{}}
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, p := range q.withoutVerdict {
		if first, known := all.oldest[bucketOf(p.QueuedPacket)]; !known || id < first {
			all.oldest[bucketOf(p.QueuedPacket)] = id
		}
	}
	return all
}
