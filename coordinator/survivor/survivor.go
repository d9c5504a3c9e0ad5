// Package survivor lets one of two nodes answer for both when it hears nothing of the other one.
//
// Of two nodes only one has a vote. If that one fails, the other cannot become the leader. So it
// claims: it answers every client by rules of its own in its kernel, and changes nothing in the
// cluster's log. The leader enters the claim when it is back: then the buckets are the claimant's by
// the log, too, and return by ordinary moves.
//
// Whether the other node lives shows on the clients' own network, because a client that reaches both
// nodes must not get two answers. So the nodes send each other beacons there. docs/internals/protocol.md has
// the rules S4 to S23.
//
// With `quorum_loss: last_node`, a node of a larger cluster makes the same claim. Its facts come from minority.go, by the
// rules L1 to L7, and rivalry.go has what differs.
//
// Begin with decide.go, which has the decisions. peerMonitor keeps the times behind their facts, and step.go acts.
package survivor

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Config is what a Survivor works with.
type Config struct {
	Node   string
	Timing protocol.Timing
	Keys   protocol.BeaconKeys
	Key    []byte // signs beacons if Keys is nil
	Store  Store
	Wire   Wire
	Peers  protocol.Peers
	Lease  Lease
	Kernel Kernel
	Ready  Readiness
	// Learned is called when Known may have other addresses. It may be nil.
	Learned func()
	// Failing reports that this node's clients fail, and PairEnded that a peer knows of the end of a state's pair. Both may be nil.
	Failing   func() bool
	PairEnded func(*cluster.State) bool
	// Lapsed is called when the peer has fallen silent, after it served for so long beyond this node's lease. It may be nil.
	Lapsed func(time.Duration)
	// Unplugged is called while this node has neither link nor lease, with the length of that time. It is called with 0
	// when the node has a lease beside its peer again. It may be nil.
	Unplugged func(time.Duration)
	Roles     Roles // may be nil
	// PendingIn reports that the operator has brought this node in, and the log lacks that (rule S24). It may be nil.
	PendingIn func() bool
	// Neighbours may be nil. Then only one of two nodes claims.
	Neighbours Neighbours
	Log        *slog.Logger
	// Process is the number that all parts of the agent share. Without it, the Survivor has its own.
	Process *incarnation.Number
}

// Store is the replicated state, and what the node remembers of the other one.
type Store interface {
	State() *cluster.State
	// Newest is the state with all commands in this node's log. Without a leader, State may be older.
	Newest() *cluster.State
	Changed() (changed <-chan struct{}, cancel func())
	Leadership() cluster.Leadership
	Servers() []cluster.Server
	Process() int64
	// LeaderHeard is when Raft last heard the leader.
	LeaderHeard() time.Time
	// Armed reports whether beacons came through when the node last had a lease (rule S7).
	Armed() bool
	SetArmed(armed bool) error
}

// Wire is the clients' own network.
type Wire interface {
	// SendBeacon sends a message to the other node, as a client would: once to each network. Its error
	// means that none has left.
	SendBeacon(to []spec.Address, message []byte) error
	// Beacons reads all messages that have come by now.
	Beacons() [][]byte
	// AskKernel asks for the addresses by ARP and neighbour discovery. Only a kernel with a lease
	// answers, whether its agent runs or not.
	AskKernel(about []spec.Address) error
	// KernelAnswered reports whether an answer has come by now, and forgets it.
	KernelAnswered() bool
	// WatchClients reports whether a client's frame to one of the addresses has come since the last call. The
	// first call begins to watch, and one without addresses ends that.
	WatchClients(to []spec.Address) (bool, error)
	// News signals that a message or an answer has come.
	News() <-chan struct{}
}

// Lease is this node's lease.
type Lease interface {
	Left(now time.Time) time.Duration
	// Answers reports whether the kernel has a lease, also one that the process before has left.
	Answers(now time.Time) bool
	// BeginClaim keeps grants of a leader out of the kernel. It does nothing, and returns false, if
	// the node has a lease or its agent ends.
	BeginClaim() bool
	// Claim lets the node answer until then.
	Claim(until time.Time) error
	// Revoke ends the lease in the kernel at once.
	Revoke() error
	// GrantWaits reports whether a leader has granted a lease for a map up to the index.
	GrantWaits(index uint64) bool
	// GrantedUntil returns the end of the longest of those leases, or zero.
	GrantedUntil(index uint64) time.Time
	// EndClaim lets grants into the kernel again.
	EndClaim()
}

// Kernel has the rules of this node.
type Kernel interface {
	// AnswerAll has the kernel answer every client under a lease, for the services of a state that
	// want it. With nil it follows the map again.
	AnswerAll(ctx context.Context, st *cluster.State) error
	// Addresses are the virtual IPs of a state, as this node has them.
	Addresses(st *cluster.State) []spec.Address
	// Guard has the kernel reset no connection, and queue the packets that open a flow. These pass, or
	// wait while the nodes are apart, or are dropped. Held signals that one waits.
	Guard(on, apart, passes bool)
	Held() <-chan struct{}
	// Released reports whether no owner of a bucket waits for this node's release.
	Released(slot cluster.Slot) bool
	// AnnounceAgain tells the network where the addresses are, if the node has a lease.
	AnnounceAgain()
}

// Readiness says which services this node cannot serve, and why.
type Readiness interface {
	NotReady() (reasons map[string]string, fallback map[string]bool)
}

// Survivor is this node's part in the survival of two.
type Survivor struct {
	Config
	seen    atomic.Pointer[view]
	trouble protocol.Trouble

	mu       sync.Mutex // guards what follows; whoever has it calls no other part but the wire
	monitor  peerMonitor
	claiming bool           // this node claims, or is about to
	served   *cluster.State // see Serves
	since    time.Time
	expired  time.Time      // when a claim was last found expired
	able     bool           // the node could have taken over when it was last alone
	guarded  bool           // its kernel is on guard, or about to be
	ends     bool           // its agent does
	taken    *cluster.State // the state from before the other node failed, while this one is alone
	owed     *cluster.State // see Owed

	fit, clientsFailed bool // see judgeFitness
	stoodAside         time.Time

	minorityMu sync.Mutex // guards what follows; whoever has it calls no other part
	minority   minority
	heldBack   time.Time // see HoldsBack

	woken   chan struct{}
	resting atomic.Bool // the next step is far off
	isLast  atomic.Bool // no node has given a sign of service for a while

	// All below is used by Run alone.
	leaseless time.Time // when a last node last had no ordinary lease
	allHeard  time.Time // and when it last heard all its peers
	failedAt  time.Time // its claim has failed clients
	probed    time.Time
	sought    time.Time // when the addresses were last looked up
	held      bool      // the guard has queued a packet since the last step
	announced time.Time // when the addresses were last announced against the other node
	renewedAt time.Time // the claim's lease counts from then
	withdraws bool      // the claim is being given up
	yields    bool      // and its roles, too
	turn      int       // counts the questions to the other kernel
	calling   chan struct{}
	arming    chan struct{}
}

// view is the cluster as this node knows it.
type view struct {
	logged    *cluster.State
	pendingIn bool
	state     *cluster.State // logged, with the pending `earshot in`
	active    bool           // one of two nodes is to survive the other
	last      bool           // this node is not one of two, and may claim as the last one
	addresses []spec.Address // where to send beacons
	whole     *cluster.State // the last state in which the other node had not failed
	returned  time.Time      // when the other node last came back, or its agent restarted
}

// New returns the Survivor of a node. Nothing runs before Run.
func New(c Config) *Survivor {
	if c.Process == nil {
		c.Process = incarnation.New(c.Store.Process())
	}
	s := &Survivor{
		Config: c, calling: make(chan struct{}, 1), arming: make(chan struct{}, 1),
		monitor:  peerMonitor{lease: c.Timing.Lease, interval: c.Timing.Renew, process: c.Process},
		minority: minority{lease: c.Timing.Lease, interval: c.Timing.Renew, rivals: map[string]rival{}}, woken: make(chan struct{}, 1),
	}
	s.seen.Store(&view{state: cluster.NewState()})
	return s
}

// Run watches the other node until ctx ends, as long as the cluster has two nodes and a service that
// wants it.
func (s *Survivor) Run(ctx context.Context) error {
	changed, cancel := s.Store.Changed()
	defer cancel()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		news, held := s.Wire.News(), s.Kernel.Held()
		var standings <-chan struct{}
		was, is := s.follow()
		last := s.seen.Load().last
		claimsAsLast, _ := s.asLastNode()
		switch {
		case s.claims() && claimsAsLast != last: // the log has brought other rules
			s.withdraw(ctx)
			timer.Reset(s.Timing.Renew)
		case last:
			news, held = nil, nil
			timer.Reset(s.stepAsLastNode(ctx))
			if s.maySplit() {
				standings = s.Wire.News()
			}
		case is:
			if !was {
				s.meet()
			}
			timer.Reset(s.step(ctx))
			s.mu.Lock()
			alone := s.monitor.alone
			s.mu.Unlock()
			if s.Lease.Left(time.Now()) > 0 && !s.claims() && alone.lost.IsZero() {
				news = nil // the next step is soon enough, and an idle node wakes up half as often
			}
			if !alone.first.IsZero() {
				held = nil
			}
		case s.claims():
			s.withdraw(ctx)
			timer.Reset(s.Timing.Renew)
		default:
			news = nil
			s.watchClients(false)
			s.Kernel.Guard(false, false, false)
		}
		for waits := true; waits; {
			waits = false
			select {
			case <-ctx.Done():
				return nil
			case <-timer.C:
			case <-news:
			case <-standings: // a step would answer each beacon with another one; HearStanding wakes for those that matter
				s.Neighbours.Poll()
				waits = true
			case <-s.woken:
			case <-held:
				s.held = true
			case <-changed:
			}
		}
	}
}

// follow finds the newest state. While there is a leader, the store is about to have it. But a process
// that has just started may have none yet, and a claim must not end because of that. follow reports
// whether the node had to watch the other one before, and has to now.
func (s *Survivor) follow() (was, is bool) {
	pendingIn := s.PendingIn != nil && s.PendingIn() // before the state, which then has the entry that settles it
	before, st := s.seen.Load(), s.Store.State()
	if lead := s.Store.Leadership(); s.claims() || !lead.Self && lead.Addr == "" {
		st = s.Store.Newest()
	}
	watched := before.active || before.last
	lost := watched && s.lostAddresses()
	if st == before.logged && pendingIn == before.pendingIn && !lost {
		return before.active, before.active
	}
	now := &view{logged: st, pendingIn: pendingIn, addresses: before.addresses, returned: before.returned, whole: before.whole}
	if pendingIn {
		st = st.WithIn(s.Node)
	}
	now.state = st
	if !st.Other(s.Node).Failed {
		now.whole = st
	}
	if was, is := before.state.Other(s.Node), st.Other(s.Node); was.Changed != is.Changed || was.Restarting() != is.Restarting() {
		now.returned = time.Now()
	}
	now.active = st.OfTwo(s.Node)
	isMember := s.Neighbours != nil && st.Nodes[s.Node].ServerID == s.Neighbours.ServerID()
	now.last = !now.active && isMember && st.HasLastNode()
	outdated := st.Epoch != before.state.Epoch || !watched || lost
	seeks := (now.active || now.last) && outdated
	if seeks {
		now.addresses, s.sought = s.Kernel.Addresses(st), time.Now()
	}
	s.seen.Store(now)
	if seeks && s.Learned != nil {
		s.Learned()
	}
	same := before.state.Other(s.Node).ServerID == st.Other(s.Node).ServerID
	return before.active && same, now.active
}

// seekEvery is the time between two looks for an interface by which beacons can leave.
const seekEvery = time.Second

// lostAddresses reports whether the addresses are to be looked up again. At boot, the interface towards the
// clients may come after the agent.
func (s *Survivor) lostAddresses() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.monitor.sendFailsSince.IsZero() && time.Since(s.sought) >= seekEvery
}

// Known is the state by which this node would take over, and its virtual IPs. Without a leader it is newer
// than the applied one. It is nil unless this node may claim.
func (s *Survivor) Known() (*cluster.State, []spec.Address) {
	if v := s.seen.Load(); v.active || v.last {
		return v.state, v.addresses
	}
	return nil, nil
}

// meet has the monitor know nothing of the other node. The clock of the one before may have been ahead, and
// its beacons would count as newer.
func (s *Survivor) meet() {
	s.begin()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.monitor.read = mark{}
	s.monitor.begun = time.Now()
	s.endSolitude()
}

// begin has the monitor listen anew.
func (s *Survivor) begin() {
	other := s.seen.Load().state.Other(s.Node)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.monitor.begin(time.Now())
	s.monitor.second = other.Name < s.Node
}
