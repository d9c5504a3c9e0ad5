package survivor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A world is all that a running Survivor works with. It records what the Survivor does, and fails the test for what no
// story may do. A story changes the fields while the Survivor waits.
type world struct {
	t           *testing.T
	s           *Survivor
	adapt       func(*Config) // may be nil
	self, other string

	mu sync.Mutex
	timeline
	fails    map[string]bool          // by the text of an event
	takes    map[string]time.Duration // likewise
	stallEnd time.Time
	lastTurn time.Time
	turns    int // of the loop, at lastTurn

	history     *coordtest.History
	applied     *cluster.State // nil: the newest state
	changed     chan struct{}
	lead        cluster.Leadership
	leaderHeard time.Time
	servers     []cluster.Server
	armed       bool

	granting             bool // a leader grants a lease in each interval
	leaseEnd, restartEnd time.Time
	byClaim, claiming    bool
	grantEnd             time.Time
	grantIndex           uint64

	addresses, lookedUp []spec.Address
	rules               *cluster.State
	held                chan struct{}
	unreleased          bool
	notReady            map[string]string
	roles               []string
	failing, pairEnded  bool

	keys                  [][]byte
	news                  chan struct{}
	inbox                 [][]byte
	announced             bool // the last beacon has announced a claim
	kernelAnswered        bool
	clients, watching     bool
	overheard, synRepeats time.Time

	peer      peer
	standings map[string][]byte // what the peers of a last node send, by server id
	unread    map[string][]byte
}

// peer is the second of two nodes, which the test plays.
type peer struct {
	beacon       // its newest one
	key          []byte
	sends, reads bool // on the clients' network
	tcp          bool
	kernel       bool // replies to probes
}

func (p *peer) next(sender string) []byte {
	p.number++
	return p.encode(p.key, sender)
}

// latency delays the disk, a call and the peer's kernel. It keeps their events apart from the loop's.
const latency = 100 * time.Microsecond

func newWorld(t *testing.T) *world {
	key := []byte("key")
	w := &world{
		t: t, self: "a", other: "b", timeline: timeline{zero: time.Now(), values: map[string]any{}},
		fails: map[string]bool{}, takes: map[string]time.Duration{"save": latency, "call": latency},
		history: coordtest.ShorterLease(t), servers: voters("id-b"), armed: true,
		changed: make(chan struct{}, 1), held: make(chan struct{}, 1), news: make(chan struct{}, 1),
		addresses: []spec.Address{address(1, "eth1")}, notReady: map[string]string{},
		keys: [][]byte{key}, peer: peer{beacon: beacon{process: 9}, key: key},
		standings: map[string][]byte{}, unread: map[string][]byte{},
	}
	w.history.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive })
	return w
}

func address(host byte, link string) spec.Address {
	return spec.Address{Addr: netip.AddrFrom4([4]byte{192, 0, 2, host}), Interface: link}
}

func voters(ids ...string) (servers []cluster.Server) {
	for _, id := range ids {
		servers = append(servers, cluster.Server{ID: id, Voter: true})
	}
	return servers
}

var testTiming = protocol.Timing{Lease: testLease, Renew: interval}

func (w *world) start() {
	c := Config{
		Node: w.self, Timing: testTiming, Log: slog.New(logEvents{w: w}),
		Store: w, Wire: w, Peers: w, Lease: w, Kernel: w, Ready: w, Roles: w, Neighbours: w,
		Keys:      func() [][]byte { return read(w, &w.keys) },
		Failing:   func() bool { return read(w, &w.failing) },
		PairEnded: func(st *cluster.State) bool { return st.OfTwo(w.self) && read(w, &w.pairEnded) },
		Learned:   func() { w.note("lookup", "learned") },
		Lapsed:    func(d time.Duration) { w.note("lapse", "lapse "+millis(d)) },
		Unplugged: func(d time.Duration) { w.note("unplugged", "unplugged "+millis(d)) },
	}
	if w.adapt != nil {
		w.adapt(&c)
	}
	w.s = New(c)
	ended := make(chan error)
	go func() { ended <- w.s.Run(w.t.Context()) }()
	w.t.Cleanup(func() {
		w.check(<-ended == nil, "Run has failed")
		time.Sleep(time.Minute) // for a slow disk or call
		w.check(read(w, &w.changed) == nil, "Run still watches the store")
	})
}

func read[T any](w *world, field *T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return *field
}

func (w *world) lock() (unlock func()) {
	w.mu.Lock()
	return w.mu.Unlock
}

func (w *world) check(holds bool, fault string) {
	if !holds {
		w.t.Errorf("at %s: %s", millis(time.Since(w.zero)), fault)
	}
}

func (w *world) note(topic, text string) {
	defer w.lock()()
	w.add(topic, text)
}

// try records a step that a story may have fail. The caller holds the lock.
func (w *world) try(topic, step string) error {
	if w.fails[step] {
		w.add(topic, step+" fails")
		return errors.New("refused")
	}
	w.add(topic, step)
	return nil
}

func (w *world) delay(step string) {
	w.mu.Lock()
	d := w.takes[step]
	w.mu.Unlock()
	time.Sleep(d)
}

type logEvents struct {
	slog.Handler
	w *world
}

func (logEvents) Enabled(context.Context, slog.Level) bool { return true }

func (l logEvents) Handle(_ context.Context, r slog.Record) error {
	beginning, _, _ := strings.Cut(r.Message, ":")
	kind := "log"
	if r.Level < slog.LevelInfo {
		kind = "debug"
	}
	l.w.note(kind, beginning)
	return nil
}

// words joins the names whose facts hold.
func words(names string, facts ...bool) string {
	var all []string
	for i, name := range strings.Fields(names) {
		if facts[i] {
			all = append(all, name)
		}
	}
	if len(all) == 0 {
		return "nothing"
	}
	return strings.Join(all, " ")
}

func hosts(addresses []spec.Address) string {
	var all []string
	for _, a := range addresses {
		all = append(all, strconv.Itoa(int(a.Addr.As4()[3])))
	}
	return "[" + strings.Join(all, " ") + "]"
}

// The store.

func (w *world) State() *cluster.State {
	defer w.lock()()
	if w.applied != nil {
		return w.applied
	}
	return w.history.State
}

func (w *world) Newest() *cluster.State         { return read(w, &w.history.State) }
func (w *world) Leadership() cluster.Leadership { return read(w, &w.lead) }
func (w *world) Servers() []cluster.Server      { return read(w, &w.servers) }
func (w *world) Process() int64                 { return 7 }
func (w *world) LeaderHeard() time.Time         { return read(w, &w.leaderHeard) }
func (w *world) Armed() bool                    { return read(w, &w.armed) }

func (w *world) Changed() (<-chan struct{}, func()) {
	return read(w, &w.changed), func() {
		defer w.lock()()
		w.changed = nil
	}
}

func (w *world) SetArmed(armed bool) error {
	w.delay("save")
	defer w.lock()()
	err := w.try("armed", words("arm disarm", armed, !armed))
	if err == nil {
		w.armed = armed
	}
	return err
}

// The lease.

func (w *world) Left(now time.Time) time.Duration { return max(read(w, &w.leaseEnd).Sub(now), 0) }

func (w *world) Answers(now time.Time) bool {
	return w.Left(now) > 0 || now.Before(read(w, &w.restartEnd))
}

func (w *world) BeginClaim() bool {
	defer w.lock()()
	w.claiming = w.try("claim", "begin") == nil
	return w.claiming
}

func (w *world) Claim(until time.Time) error {
	defer w.lock()()
	w.check(w.claiming && w.announced && w.rules != nil, "a lease for a claim that is not announced, or has no rules")
	w.check(time.Until(until) <= testTiming.HoldFor(testLease), "the claim's lease is too long")
	topic, step := "renew", "renew"
	if !time.Now().Before(w.leaseEnd) {
		topic, step = "claim", "serve"
	}
	err := w.try(topic, step)
	if err == nil {
		w.leaseEnd, w.byClaim = until, true
	}
	return err
}

func (w *world) Revoke() error {
	defer w.lock()()
	err := w.try("claim", "revoke")
	if err == nil {
		w.leaseEnd, w.restartEnd, w.grantEnd = time.Time{}, time.Time{}, time.Time{}
	}
	return err
}

func (w *world) GrantWaits(index uint64) bool { return w.GrantedUntil(index).After(time.Now()) }

func (w *world) GrantedUntil(index uint64) time.Time {
	defer w.lock()()
	return when(w.grantIndex <= index, w.grantEnd)
}

func (w *world) EndClaim() {
	defer w.lock()()
	w.check(w.rules == nil, "a leader's lease may get the rules of the claim")
	w.add("claim", "end")
	w.claiming = false
}

// The kernel, the checks and the roles.

func (w *world) AnswerAll(_ context.Context, st *cluster.State) error {
	step := words("open close", st != nil, st == nil)
	newest := w.Newest()
	isNewest := st == newest || newest.Nodes[w.self].Out && reflect.DeepEqual(st, newest.WithIn(w.self))
	w.check(st == nil || isNewest && read(w, &w.announced), "rules of an old state, or before the announcement")
	w.delay(step)
	defer w.lock()()
	err := w.try("claim", step)
	if err == nil {
		w.rules = st
	}
	return err
}

func (w *world) Addresses(st *cluster.State) []spec.Address {
	defer w.lock()()
	w.add("lookup", fmt.Sprint("looks up entry ", st.Index))
	w.lookedUp = w.addresses
	return w.addresses
}

func (w *world) Guard(on, apart, passes bool) {
	defer w.lock()()
	w.set("guard", guard{on, apart, passes})
}

type guard struct{ on, apart, passes bool }

func (g guard) String() string { return words("on off apart passes", g.on, !g.on, g.apart, g.passes) }

// Held is called in each turn of the loop, so that stalls here.
func (w *world) Held() <-chan struct{} {
	time.Sleep(time.Until(read(w, &w.stallEnd)))
	defer w.lock()()
	if !w.lastTurn.Equal(time.Now()) {
		w.lastTurn, w.turns = time.Now(), 0
		w.add("wakes", "wakes")
	}
	w.turns++
	if w.turns > 100 {
		panic("the loop spins")
	}
	return w.held
}

func (w *world) Released(slot cluster.Slot) bool {
	return slot.Owner != w.other || !read(w, &w.unreleased)
}

func (w *world) AnnounceAgain() { w.note("announce", "announce") }

func (w *world) NotReady() (map[string]string, map[string]bool) {
	defer w.lock()()
	return maps.Clone(w.notReady), nil
}

func (w *world) ClaimedRoles() []string { return read(w, &w.roles) }

func (w *world) YieldRoles() {
	defer w.lock()()
	if len(w.roles) > 0 {
		w.add("claim", "yield roles")
	}
	w.roles = nil
}

// The clients' network, and TCP.

func (w *world) News() <-chan struct{} { return w.news }

// send records a beacon. The caller holds the lock.
func (w *world) send(to []spec.Address, tells any, claims bool) error {
	w.check(hosts(to) == hosts(w.lookedUp), "a beacon to other addresses")
	w.announced = claims
	w.set("tells", tells)
	return w.try("beacon", "beacon")
}

func (w *world) decode(message []byte) beacon {
	b, err := decode(message, w.keys[0], w.self)
	w.check(err == nil, "a beacon without the node's signature by the first key")
	return b
}

// told are the flags of a beacon, with a text.
type told flags

func (b told) String() string {
	r := b.clientContact
	return words("answers claims leads fit none earlier now", b.serves, b.claims, b.leads, b.fit, r == contactNever, r == contactEarlier, r == contactNow)
}

func (w *world) SendBeacon(to []spec.Address, message []byte) error {
	defer w.lock()()
	b := w.decode(message)
	w.set("process", b.process)
	err := w.send(to, told(b.flags), b.claims)
	if err == nil && w.peer.reads {
		w.peer.heard = beaconID{b.process, b.number}
	}
	return err
}

func (w *world) Beacons() [][]byte {
	defer w.delay("read")
	defer w.lock()()
	all := w.inbox
	w.inbox = nil
	return all
}

func (w *world) AskKernel(about []spec.Address) error {
	w.delay("probe")
	defer w.lock()()
	w.add("probe", "probe "+hosts(about))
	if w.peer.kernel {
		time.AfterFunc(latency, func() {
			defer w.lock()()
			w.kernelAnswered = true
			protocol.Signal(w.news)
		})
	}
	return nil
}

func (w *world) KernelAnswered() bool {
	defer w.lock()()
	answered := w.kernelAnswered
	w.kernelAnswered = false
	return answered
}

func (w *world) WatchClients(to []spec.Address) (bool, error) {
	defer w.lock()()
	w.set("watch", hosts(to))
	watched := w.watching
	w.watching = len(to) > 0
	if w.watching && w.fails["watch"] {
		return false, errors.New("refused")
	}
	return w.clients && watched && w.watching, nil
}

func (w *world) Call(ctx context.Context, addr, path string, request, answer any) error {
	deadline, _ := ctx.Deadline()
	w.check(addr == w.other+":7440" && path == protocol.PathBeacon && time.Until(deadline) == testLease, "a wrong call")
	w.delay("call")
	defer w.lock()()
	b := w.decode(request.(protocol.Beacon).Message)
	w.add("call", "call")
	if !w.peer.tcp {
		return errors.New("no route")
	}
	w.peer.heard = beaconID{b.process, b.number}
	answer.(*protocol.Beacon).Message = w.peer.next(w.other)
	return nil
}

// The neighbours of a last node.

func (w *world) ServerID() string { return "id-" + w.self }

func (w *world) Poll() {
	w.delay("poll")
	w.mu.Lock()
	unread := w.unread
	w.unread = map[string][]byte{}
	w.mu.Unlock()
	for _, server := range slices.Sorted(maps.Keys(unread)) {
		w.s.HearStanding(server, unread[server])
	}
}

func standingText(part []byte) string {
	s, has := decodeStanding(part)
	if !has {
		return "no standing"
	}
	return words("claims begun reached quorum some all", s.claims, s.begun, s.reached, s.hasQuorum, s.ability == servesSome, s.ability == servesAll)
}

func (w *world) SendStanding(to []spec.Address) error {
	part := w.s.Standing(w.Answers(time.Now()))
	own, _ := decodeStanding(part)
	defer w.lock()()
	return w.send(to, standingText(part), own.claims)
}

func (w *world) HeardLately(server string) bool {
	defer w.lock()()
	_, sends := w.standings[server]
	return sends
}

func (w *world) Overheard() (served, repeated time.Time) {
	defer w.lock()()
	return w.overheard, w.synRepeats
}

func (w *world) OrdinaryLeaseEnd() time.Time {
	defer w.lock()()
	return when(!w.byClaim, protocol.Latest(w.leaseEnd, w.restartEnd))
}

// othersAct is what the peers and the leader do in each interval.
func (w *world) othersAct() {
	now := time.Now()
	w.mu.Lock()
	if w.peer.sends {
		w.inbox = append(w.inbox, w.peer.next(w.other))
	}
	maps.Copy(w.unread, w.standings)
	hasNews := w.peer.sends || len(w.standings) > 0
	if w.peer.tcp && !w.lead.Self {
		w.leaderHeard = now
	}
	w.mu.Unlock()
	if w.peer.tcp && w.lead.Self {
		w.s.Answered(now)
	}
	if hasNews {
		protocol.Signal(w.news)
	}
	w.settle()
	if w.granting {
		w.grant(now.Add(testTiming.HoldFor(testLease)))
	}
}

// grant does with a leader's lease what the lease's holder does.
func (w *world) grant(until time.Time) {
	if w.claiming {
		w.grantEnd, w.grantIndex = until, w.history.State.Index
		return
	}
	if w.Left(time.Now()) > 0 || w.s.MayBegin() {
		defer w.lock()()
		w.leaseEnd, w.byClaim = until, false
	}
}
