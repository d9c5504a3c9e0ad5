package successor

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/internal/oplog"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// Packets matter only at a takeover, so they are read in batches.
	busyPoll = 100 * time.Millisecond
	idlePoll = 200 * time.Millisecond
	// Each tickle brings a client back at once. So they go at a pace that servers can take: 10,000 a second.
	tickleBatch = 100
	ticklePause = 10 * time.Millisecond
	// openRetry is the time between two attempts to get the queue.
	openRetry = 10 * time.Second
)

// Kernel has the packets that the rules keep. Only one goroutine calls it.
type Kernel interface {
	// Open binds the queue, with room for the given number of SYNs a second.
	Open(syns int) error
	Close()
	// Read gives take the packets that have come since the last call. It does not wait.
	Read(take func(spec.KeptPacket)) error
	// Release has packets meet the rules again.
	Release(ids []uint32) error
	// DropUpTo drops a packet and all that came before it.
	DropUpTo(id uint32) error
	// Tickle has the clients of connections send an ACK. interfaces has the interface of each virtual IP.
	Tickle(all []spec.Tickle, interfaces map[netip.Addr]string) error
}

// Lease is this node's lease.
type Lease interface {
	Left(now time.Time) time.Duration
}

// Config is what a Successor works with.
type Config struct {
	Node   string
	Timing protocol.Timing
	// Budget is how many SYNs a second are kept. With 0, or without a Kernel, nothing is.
	Budget int
	Kernel Kernel
	Lease  Lease
	// PeerClaims reports that a peer has taken over without a quorum, and serves in this node's place. It may be nil.
	PeerClaims func() bool
	// Doubts reports that a grace waits for the first sign of a client. It may be nil.
	Doubts func() bool
	Log    *slog.Logger
}

// Successor is this node's part in the failovers of the others.
type Successor struct {
	Config
	// Changed signals that Over would return another ruleset.
	Changed chan struct{}

	tried   chan struct{} // closed after the first attempt to get the queue
	open    atomic.Bool
	trouble protocol.Trouble
	wake    chan struct{}
	moved   chan struct{} // the kernel follows another state

	view     atomic.Pointer[kernelView] // what the kernel has
	buckets  atomic.Pointer[buckets]
	released atomic.Uint64
	tickled  atomic.Uint64

	overheard overheard
	repeats   oplog.Repeats
}

// New returns a Successor that does not run yet.
func New(c Config) *Successor {
	s := &Successor{
		Config: c, Changed: make(chan struct{}, 1), tried: make(chan struct{}), wake: make(chan struct{}, 1), moved: make(chan struct{}, 1),
	}
	s.view.Store(&kernelView{state: cluster.NewState()})
	s.buckets.Store(&buckets{})
	if !s.on() {
		close(s.tried)
	}
	return s
}

func (s *Successor) on() bool { return s.Kernel != nil && s.Budget > 0 }

// Over adds to the ruleset of a state what the kernel is to keep. Rules must not give packets to a queue that
// another program has, so it waits for Run's first attempt to get it.
func (s *Successor) Over(st *cluster.State, rs spec.Ruleset) spec.Ruleset {
	<-s.tried
	if !s.open.Load() {
		return rs
	}
	rs.KeepSYNs = s.Budget
	rs.Services = slices.Clone(rs.Services)
	next := *s.buckets.Load()
	for i, v := range rs.Services {
		if rs.Keeps(v) {
			rs.Services[i].Successor = next[layoutOf(st.Services[v.Name])]
		}
	}
	return rs
}

// Follow reports that the kernel has a ruleset. guarded: the node is in doubt whether clients reach it, and must reset
// nothing (S17).
func (s *Successor) Follow(st *cluster.State, rs spec.Ruleset, guarded bool) {
	if !s.on() {
		return
	}
	before := s.view.Swap(newView(st, rs, guarded))
	if before.state.Epoch != st.Epoch || len(before.services) == 0 {
		protocol.Signal(s.moved)
	}
	protocol.Signal(s.wake)
}

// Leased reports that the node has got a lease after none.
func (s *Successor) Leased() { protocol.Signal(s.wake) }

// Counts returns how many kept packets were released, and how many connections were tickled.
func (s *Successor) Counts() (released, tickled uint64) { return s.released.Load(), s.tickled.Load() }

// Warnings say why nothing is kept. A kernel without any queue has its own warning.
func (s *Successor) Warnings() []warning.Warning {
	var unsupported *spec.UnsupportedError
	if err := s.trouble.Err(); err != nil && !errors.As(err, &unsupported) {
		return []warning.Warning{warning.KeepFailed.New("it cannot keep SYNs, so clients that connect during a failover have to retransmit: %v", err)}
	}
	return nil
}

// Run works until ctx ends.
func (s *Successor) Run(ctx context.Context) error {
	if !s.on() {
		return nil
	}
	var planning sync.WaitGroup
	defer planning.Wait()
	planning.Go(func() { supervisor.Loop(ctx, "successor", s.planBuckets) })
	tried := sync.OnceFunc(func() { close(s.tried) })
	for first := true; ; first = false {
		err := s.Kernel.Open(s.Budget)
		s.setOpen(err == nil, !first)
		tried()
		if err == nil {
			s.trouble.Note(nil)
			if crash := supervisor.Do("successor", func() { err = s.keep(ctx) }); crash != nil {
				err = crash // closing the queue drops its packets
			}
			s.setOpen(false, ctx.Err() == nil)
			s.Kernel.Close()
		}
		isNew := s.trouble.Note(err)
		if isNew && err != nil {
			s.Log.Warn("cannot keep SYNs: clients that connect during a failover wait for their own retransmission", "error", err)
		}
		if !protocol.Pause(ctx, openRetry) {
			return nil
		}
	}
}

func (s *Successor) setOpen(open, notify bool) {
	wasOpen := s.open.Swap(open)
	if wasOpen != open && notify {
		protocol.Signal(s.Changed)
	}
}

// keep reads and settles packets until ctx ends.
func (s *Successor) keep(ctx context.Context) error {
	l := newLedger(s.Node, s.Timing.Lease)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for read := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-s.wake:
		case <-timer.C:
		}
		// The kernel does not say when a packet came. If this process was stopped, all count as old.
		now := time.Now()
		came := read.Add(idlePoll)
		if now.Before(came) {
			came = now
		}
		read = now
		wait := idlePoll
		v := s.view.Load()
		leased := s.Lease.Left(now) > 0
		if leased {
			s.overheard.forget()
		}
		// The packets that have come so far are judged by the previous view, whose owners may have served them.
		err := s.Kernel.Read(func(p spec.KeptPacket) {
			l.observe(p, came)
			if !leased {
				s.overheard.observe(p, came)
			}
			wait = busyPoll
		})
		if err != nil {
			return err
		}
		l.follow(v)
		l.noteClaim(s.PeerClaims != nil && s.PeerClaims())
		more, err := s.issueVerdicts(l)
		if err != nil {
			return err
		}
		if more {
			wait = ticklePause
		}
		timer.Reset(grid.Near(wait))
	}
}

// issueVerdicts gives the kernel the verdicts that are due. It reports whether more tickles may be due.
func (s *Successor) issueVerdicts(l *ledger) (more bool, err error) {
	now := time.Now()
	last, expired := l.expire(now)
	if expired {
		if err := s.Kernel.DropUpTo(last); err != nil {
			return false, err
		}
	}
	if s.Lease.Left(now) == 0 {
		return false, nil
	}
	ids := l.release(now)
	if len(ids) > 0 {
		s.released.Add(uint64(len(ids)))
		if err := s.Kernel.Release(ids); err != nil {
			return false, err
		}
	}
	lost := l.firstTickles(now, tickleBatch)
	doubts := s.Doubts != nil && s.Doubts()
	all := slices.Concat(lost, l.repeatedTickles(now, tickleBatch-len(lost)), l.probes(now, doubts))
	if len(all) == 0 {
		return false, nil
	}
	if err := s.Kernel.Tickle(all, l.view.interfaces()); err != nil {
		s.repeats.Warn(s.Log, "cannot reset the connections of a failed node: their clients notice when they send", "error", err)
	} else {
		s.tickled.Add(uint64(len(lost)))
	}
	return true, nil
}
