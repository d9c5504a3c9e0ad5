// Package lease keeps this node's right to answer clients. The Holder renews the node's lease and
// puts it into the kernel. The Voter answers leaders that ask whether they still lead.
package lease

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/metrics"
	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
	"earshot/raftstore/cluster"
)

// Kernel keeps the lease and ends it on time, even if the agent hangs.
type Kernel interface {
	Lease(until time.Time) error
	// Extend is Lease for a node that answers already. It returns ErrLate if its lease runs out before.
	Extend(until time.Time) error
	LeaseLeft() (time.Duration, error)
	// EndLease ends the lease at once.
	EndLease() error
}

// Leader grants leases.
type Leader interface {
	Renew(ctx context.Context, r protocol.Renewal) (protocol.Grant, error)
}

// Node is this node, which the lease is for.
type Node interface {
	// Renewal is what the node tells the leader.
	Renewal() protocol.Renewal
	// Applied is the index of the map in the node's kernel.
	Applied() uint64
	// Changed is the index at which the log last declared the node dead or had it back.
	Changed() uint64
	// Restarting reports whether the log has a restart lease of the node.
	Restarting() bool
	// HasMap reports whether this process has brought a map into the kernel.
	HasMap() bool
	// Announce tells the network that this node has the shared addresses.
	Announce()
	// MayBegin reports whether a node without a lease may take one (rule S9).
	MayBegin() bool
	// OfTwo reports whether one of two nodes answers for both if the other one is silent.
	OfTwo() bool
}

// Holder renews this node's lease.
type Holder struct {
	// Renewed signals when a heartbeat has brought a lease. What is to be done from time to time can be
	// done then: the process is awake.
	Renewed chan struct{}
	// Overdue signals when a renewal is late.
	Overdue chan struct{}
	// Process numbers the requests. Before Run, it may be replaced by the one that all parts of the agent share.
	Process *incarnation.Number
	// Unprepared may be set before Run. While it holds, the node asks for no first lease. It must not block.
	Unprepared func() bool

	timing   protocol.Timing
	kernel   Kernel
	leader   Leader
	node     Node
	progress *protocol.ProgressBoard
	log      *slog.Logger

	news      chan struct{} // there is something to tell the leader
	newLeader chan struct{}
	followed  cluster.Leadership // the leader that FollowLeader saw last

	exchange  exchange
	postponed chan struct{} // a heartbeat has brought a lease, so the next request can wait

	suspended atomic.Bool // see Suspend

	uncovered chan struct{} // the leader wants this node to take a restart lease
	turn      chan struct{} // is taken while the node asks for a restart lease

	trouble protocol.Trouble // why the last request had no success

	mu         sync.Mutex
	newest     lease     // the newest that was granted
	waiting    []lease   // granted, for maps that the kernel does not have yet
	until      time.Time // the end of the lease in the kernel
	restarting bool      // the kernel may have a restart lease: from the process before, or by rule P33
	restartEnd time.Time // the end of that one
	asking     bool      // the node asks for a restart lease
	askedAs    int64     // the process number with which it last did
	coveredAt  time.Time // when it last got one
	leaving    bool      // the agent ends in a moment
	inherited  time.Time // the end of any lease from the process before, until this one replaces or ends it
	stopping   bool      // the agent ends: it takes no ordinary lease any more
	lost       bool      // the lease ran out, and the log says so
	claiming   bool      // the node answers without a leader, or is about to
	goesOn     bool      // the kernel has had a leader's lease from this process, and no claim since
	goesOnFrom time.Time // when the last of these was asked for
	margins    margins

	promised     bool // see PromisedFrom
	grantedUntil time.Time
}

// lease is a grant. It counts from when its request was sent (rule P1).
type lease struct {
	until time.Time
	bound uint64 // the index of the map that it needs (rule P3)
	sent  time.Time
	// quorumEnds and uncovered: see protocol.Grant.
	quorumEnds, uncovered bool
}

// leaseOf is the lease of a grant whose request was sent then.
func (h *Holder) leaseOf(sent time.Time, g protocol.Grant) lease {
	return lease{
		until: sent.Add(h.timing.HoldFor(h.timing.Lease)), bound: g.Bound, sent: sent,
		quorumEnds: g.QuorumEnds, uncovered: g.Uncovered,
	}
}

// standing is the holder's part of a request. It is read as one: a later process number without Restarting
// ends a restart lease.
type standing struct {
	process, askedAs                              int64
	restarting, noLease, goesOn, leaving, covered bool
}

// standing is that of a request which is sent now. The caller has the lock.
func (h *Holder) standing(now time.Time) standing {
	return standing{
		process: h.Process.Load(), askedAs: h.askedAs, restarting: h.restarting || h.asking || h.stopping, noLease: !now.Before(h.until),
		goesOn: h.mapHolds(), leaving: h.leaving, covered: h.covered(now),
	}
}

// mapHolds is GoesOn for callers that have the lock. Another life of the node may have released buckets (rule V2).
func (h *Holder) mapHolds() bool { return h.goesOn && !h.Process.PassedSince(h.goesOnFrom) }

// complete adds the holder's part to a request.
func (h *Holder) complete(r protocol.Renewal, s standing) protocol.Renewal {
	if len(r.KnownRestarts) > 0 && !s.restarting {
		h.Process.Pass(slices.Max(r.KnownRestarts)) // only a higher number ends the restart of another life
	}
	if s.askedAs != 0 {
		r.KnownRestarts = append(r.KnownRestarts, s.askedAs) // a slow disk may keep it out of the state
	}
	r.Process = s.process
	r.Restarting, r.NoLease, r.GoesOn, r.Leaving, r.Covered = s.restarting, s.noLease, s.goesOn, s.leaving, s.covered
	return r
}

// request is what the node tells the leader now.
func (h *Holder) request(now time.Time) protocol.Renewal {
	r := h.node.Renewal()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.complete(r, h.standing(now))
}

// ask sends a request. If the leader remembers a later process, another one follows with a higher number (rule V1).
func (h *Holder) ask(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
	grant, err := h.leader.Renew(ctx, r)
	again := h.Process.Answered(r.Process, err)
	if again {
		h.RenewNow()
	}
	return grant, err
}

// NewHolder returns the holder of the node's lease. A witness has no kernel to keep it in: there
// kernel is nil.
func NewHolder(timing protocol.Timing, kernel Kernel, leader Leader, node Node, progress *protocol.ProgressBoard, log *slog.Logger) *Holder {
	if kernel == nil {
		kernel = noKernel{}
	}
	return &Holder{
		timing: timing, kernel: kernel, leader: leader, node: node, progress: progress, log: log,
		Process: incarnation.New(incarnation.First(0, time.Now())),
		news:    make(chan struct{}, 1), newLeader: make(chan struct{}, 1),
		exchange: exchange{granted: make(chan lease, 1)}, postponed: make(chan struct{}, 1),
		Renewed: make(chan struct{}, 1), Overdue: make(chan struct{}, 1), uncovered: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		margins: margins{left: metrics.NewHistogram(0, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9)},
	}
}

// noKernel is that of a witness. The Holder itself remembers until when the lease runs.
type noKernel struct{}

func (noKernel) Lease(time.Time) error { return nil }

func (noKernel) Extend(time.Time) error { return nil }

func (noKernel) LeaseLeft() (time.Duration, error) { return 0, nil }

func (noKernel) EndLease() error { return nil }

// renewalsAtOnce is how many requests to one leader may be open. A late answer is still worth
// something. More requests would make a slow leader slower.
const renewalsAtOnce = 2

// Run renews the lease until ctx ends.
func (h *Holder) Run(ctx context.Context) error {
	left, err := h.kernel.LeaseLeft()
	if err != nil {
		return fmt.Errorf("read the kernel's lease: %w", err)
	}
	h.mu.Lock()
	h.inherited = time.Now().Add(left)
	if h.restarting = left > h.timing.HoldFor(h.timing.Lease); h.restarting {
		h.restartEnd = h.inherited
	}
	h.mu.Unlock()
	open := make(chan struct{}, renewalsAtOnce)
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() { h.tellNews(ctx) })
	asking.Go(func() { h.takeGrants(ctx) })
	asking.Go(func() { h.takeCovers(ctx) })
	wait := h.timing.Renew
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.postponed:
			wait = 2 * h.timing.Renew
			continue
		case <-time.After(wait): // a new timer: the process wakes up for one that was put off
			h.logLoss(time.Now())
			h.noteOverdue()
		case <-h.newLeader:
			// Requests that the former leader has not answered do not count.
			open = make(chan struct{}, renewalsAtOnce)
		}
		wait = h.timing.Renew
		turn := open
		select {
		case turn <- struct{}{}:
			asking.Go(func() {
				defer func() { <-turn }()
				h.renew(ctx)
			})
		default:
		}
	}
}

// tellNews sends a request whenever there is news, until ctx ends. Only one is open at a time. News
// that arrives meanwhile goes into the next one, so that a busy leader does not get a request per
// node and log entry.
func (h *Holder) tellNews(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.news:
			h.renew(ctx)
		}
	}
}

// RenewNow sends a request before its time, because there is news for the leader.
func (h *Holder) RenewNow() { protocol.Signal(h.news) }

// Suspend stops or resumes the renewals. A node that leaves the cluster lets its lease expire.
func (h *Holder) Suspend(suspend bool) { h.suspended.Store(suspend) }

// starts reports that the node has no lease to lose, and may wait until it is prepared. The caller holds the lock.
func (h *Holder) starts(now time.Time) bool {
	return h.Unprepared != nil && h.until.IsZero() && !now.Before(h.inherited)
}

// renew sends one request. It waits for the answer as long as the lease would then last until the
// next answer.
func (h *Holder) renew(ctx context.Context) {
	h.mu.Lock()
	starts := h.starts(time.Now())
	h.mu.Unlock()
	if h.suspended.Load() || starts && h.Unprepared() {
		return
	}
	lasts := h.timing.HoldFor(h.timing.Lease)
	ctx, cancel := context.WithTimeout(ctx, lasts-h.timing.Renew)
	defer cancel()
	sent := time.Now() // the lease counts from here (rule P1)
	grant, err := h.ask(ctx, h.request(sent))
	if err != nil {
		if h.trouble.Note(err) {
			h.log.Debug("lease not renewed", "error", err)
		}
		return
	}
	h.progress.Learn(grant.Progress)
	h.take(h.leaseOf(sent, grant))
}

// LogLost is what an agent logs when its node's lease ran out. Test tools search the logs for it.
const LogLost = "lease lost: this node stops answering"

// logLoss writes once to the log that the lease has run out, and why.
func (h *Holder) logLoss(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.until.IsZero() || now.Before(h.until) || h.lost || h.stopping || h.suspended.Load() {
		return
	}
	h.lost = true
	if applied := h.node.Applied(); applied < h.newest.bound {
		h.log.Warn(LogLost, "waits_for_map", h.newest.bound, "applied", applied)
		return
	}
	h.log.Warn(LogLost, "error", h.trouble.Err())
}

// take accepts a grant. It goes into the kernel at once if its map is there.
func (h *Holder) take(l lease) {
	may := h.mayHave()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopping {
		return
	}
	if l.until.After(h.newest.until) {
		h.newest = l
	}
	now := time.Now()
	if l.uncovered && !h.covered(now) {
		protocol.Signal(h.uncovered)
	}
	h.waiting = slices.DeleteFunc(append(h.waiting, l), func(l lease) bool { return !l.until.After(now) })
	if may && !h.claiming {
		h.install(h.node.Applied())
	}
}

// MapApplied says that the kernel has a newer map: a grant may have waited for it.
func (h *Holder) MapApplied(index uint64) {
	may := h.mayHave()
	h.mu.Lock()
	defer h.mu.Unlock()
	if may && !h.claiming && !h.stopping {
		h.install(index)
	}
}

// install puts into the kernel the longest lease whose map is there (rule P3). The newest grant may
// need a map that is still to come: then an older one has to do. The caller has the lock.
func (h *Holder) install(applied uint64) {
	var longest lease
	// A grant may be older than the death of this node, which has given its buckets away.
	changed := h.node.Changed()
	for _, l := range h.waiting {
		if max(l.bound, changed) <= applied && l.until.After(longest.until) && h.replaces(l) {
			longest = l
		}
	}
	if longest.until.IsZero() {
		return
	}
	before := h.until
	err := h.kernel.Lease(longest.until)
	h.trouble.Note(err)
	if err != nil {
		return
	}
	h.margins.renewed(before, time.Now(), h.timing.HoldFor(h.timing.Lease))
	h.until, h.inherited, h.restarting, h.lost, h.goesOn = longest.until, time.Time{}, false, false, true
	h.promised, h.goesOnFrom = false, longest.sent
	h.waiting = slices.DeleteFunc(h.waiting, func(l lease) bool { return !l.until.After(h.until) })
	if !time.Now().Before(before) {
		h.log.Info("lease gained: this node answers for its buckets", "map", applied)
		h.node.Announce()
		h.RenewNow() // the leader waits to hear that this node has a lease
	}
}

// replaces reports whether a lease is to take the place of the one in the kernel. A restart lease stays until
// this process has brought its first map into the kernel, because that may take long and the next lease
// may need the map. It also stays while the quorum is about to end (rule P33). The caller has the lock.
func (h *Holder) replaces(l lease) bool {
	if h.restarting && l.until.Before(h.restartEnd) {
		return h.node.HasMap() && !l.quorumEnds && !h.newest.quorumEnds && !l.sent.Before(h.coveredAt)
	}
	return l.until.After(h.until) || h.promised && time.Until(l.until) > h.timing.Lease/2
}

// Granted reports whether this process has put a lease into the kernel.
func (h *Holder) Granted() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.until.IsZero()
}

// Left is how much longer the node may answer.
func (h *Holder) Left(now time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(h.until.Sub(now), 0)
}

// Status says whether a leader, with a majority, grants leases to this node, whether it has one in
// its kernel, and why not.
func (h *Holder) Status(now time.Time) (granted, answers bool, reason error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	// A node that asks for no lease has not lost the quorum.
	return now.Before(h.newest.until) || h.suspended.Load(), now.Before(h.until), h.trouble.Err()
}
