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

// A fakeAgent is all that a running Survivor works with. It records what the Survivor does, and fails the test for what no
// story may do. A story changes the fields while the Survivor waits.
type fakeAgent struct {
	t           *testing.T
	s           *Survivor
	adapt       func(*Config) // may be nil
	self, other string

	mu sync.Mutex
	transcript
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

	peer      fakePeer
	standings map[string][]byte // what the peers of a last node send, by server id
	unread    map[string][]byte
}

// fakePeer is the second of two nodes, which the test plays.
type fakePeer struct {
	beacon       // its newest one
	key          []byte
	sends, reads bool // on the clients' network
	tcp          bool
	kernel       bool // replies to probes
}

func (p *fakePeer) next(sender string) []byte {
	p.number++
	return p.encode(p.key, sender)
}

// latency delays the disk, a call and the peer's kernel. It keeps their events apart from the loop's.
const latency = 100 * time.Microsecond

func newFakeAgent(t *testing.T) *fakeAgent {
	key := []byte("key")
	a := &fakeAgent{
		t: t, self: "a", other: "b", transcript: transcript{zero: time.Now(), values: map[string]any{}},
		fails: map[string]bool{}, takes: map[string]time.Duration{"save": latency, "call": latency},
		history: coordtest.ShorterLease(t), servers: voters("id-b"), armed: true,
		changed: make(chan struct{}, 1), held: make(chan struct{}, 1), news: make(chan struct{}, 1),
		addresses: []spec.Address{address(1, "eth1")}, notReady: map[string]string{},
		keys: [][]byte{key}, peer: fakePeer{beacon: beacon{process: 9}, key: key},
		standings: map[string][]byte{}, unread: map[string][]byte{},
	}
	a.history.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive })
	return a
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

var testTiming = protocol.Timing{Lease: L, Renew: B}

func (a *fakeAgent) start() {
	c := Config{
		Node: a.self, Timing: testTiming, Log: slog.New(fakeLogHandler{a: a}),
		Store: a, Wire: a, Peers: a, Lease: a, Kernel: a, Ready: a, Roles: a, Neighbours: a,
		Keys:      func() [][]byte { return read(a, &a.keys) },
		Failing:   func() bool { return read(a, &a.failing) },
		PairEnded: func(st *cluster.State) bool { return st.OfTwo(a.self) && read(a, &a.pairEnded) },
		Learned:   func() { a.note("lookup", "learned") },
		Lapsed:    func(d time.Duration) { a.note("lapse", "lapse "+millis(d)) },
		Unplugged: func(d time.Duration) { a.note("unplugged", "unplugged "+millis(d)) },
	}
	if a.adapt != nil {
		a.adapt(&c)
	}
	a.s = New(c)
	ended := make(chan error)
	go func() { ended <- a.s.Run(a.t.Context()) }()
	a.t.Cleanup(func() {
		a.check(<-ended == nil, "Run has failed")
		time.Sleep(time.Minute) // for a slow disk or call
		a.check(read(a, &a.changed) == nil, "Run still watches the store")
	})
}

func read[T any](a *fakeAgent, field *T) T {
	a.mu.Lock()
	defer a.mu.Unlock()
	return *field
}

func (a *fakeAgent) lock() (unlock func()) {
	a.mu.Lock()
	return a.mu.Unlock
}

func (a *fakeAgent) check(holds bool, fault string) {
	if !holds {
		a.t.Errorf("at %s: %s", millis(time.Since(a.zero)), fault)
	}
}

func (a *fakeAgent) note(topic, text string) {
	defer a.lock()()
	a.add(topic, text)
}

// try records a step that a story may have fail. The caller holds the lock.
func (a *fakeAgent) try(topic, step string) error {
	if a.fails[step] {
		a.add(topic, step+" fails")
		return errors.New("refused")
	}
	a.add(topic, step)
	return nil
}

func (a *fakeAgent) delay(step string) {
	a.mu.Lock()
	d := a.takes[step]
	a.mu.Unlock()
	time.Sleep(d)
}

type fakeLogHandler struct {
	slog.Handler
	a *fakeAgent
}

func (fakeLogHandler) Enabled(context.Context, slog.Level) bool { return true }

func (l fakeLogHandler) Handle(_ context.Context, r slog.Record) error {
	beginning, _, _ := strings.Cut(r.Message, ":")
	kind := "log"
	if r.Level < slog.LevelInfo {
		kind = "debug"
	}
	l.a.note(kind, beginning)
	return nil
}

// namesOf joins the names whose facts hold.
func namesOf(names string, facts ...bool) string {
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

func (a *fakeAgent) State() *cluster.State {
	defer a.lock()()
	if a.applied != nil {
		return a.applied
	}
	return a.history.State
}

func (a *fakeAgent) Newest() *cluster.State         { return read(a, &a.history.State) }
func (a *fakeAgent) Leadership() cluster.Leadership { return read(a, &a.lead) }
func (a *fakeAgent) Servers() []cluster.Server      { return read(a, &a.servers) }
func (a *fakeAgent) Process() int64                 { return 7 }
func (a *fakeAgent) LeaderHeard() time.Time         { return read(a, &a.leaderHeard) }
func (a *fakeAgent) Armed() bool                    { return read(a, &a.armed) }

func (a *fakeAgent) Changed() (<-chan struct{}, func()) {
	return read(a, &a.changed), func() {
		defer a.lock()()
		a.changed = nil
	}
}

func (a *fakeAgent) SetArmed(armed bool) error {
	a.delay("save")
	defer a.lock()()
	err := a.try("armed", namesOf("arm disarm", armed, !armed))
	if err == nil {
		a.armed = armed
	}
	return err
}

// The lease.

func (a *fakeAgent) Left(now time.Time) time.Duration { return max(read(a, &a.leaseEnd).Sub(now), 0) }

func (a *fakeAgent) Answers(now time.Time) bool {
	return a.Left(now) > 0 || now.Before(read(a, &a.restartEnd))
}

func (a *fakeAgent) BeginClaim() bool {
	defer a.lock()()
	a.claiming = a.try("claim", "begin") == nil
	return a.claiming
}

func (a *fakeAgent) Claim(until time.Time) error {
	defer a.lock()()
	a.check(a.claiming && a.announced && a.rules != nil, "a lease for a claim that is not announced, or has no rules")
	a.check(time.Until(until) <= testTiming.HoldFor(L), "the claim's lease is too long")
	topic, step := "renew", "renew"
	if !time.Now().Before(a.leaseEnd) {
		topic, step = "claim", "serve"
	}
	err := a.try(topic, step)
	if err == nil {
		a.leaseEnd, a.byClaim = until, true
	}
	return err
}

func (a *fakeAgent) Revoke() error {
	defer a.lock()()
	err := a.try("claim", "revoke")
	if err == nil {
		a.leaseEnd, a.restartEnd, a.grantEnd = time.Time{}, time.Time{}, time.Time{}
	}
	return err
}

func (a *fakeAgent) GrantWaits(index uint64) bool { return a.GrantedUntil(index).After(time.Now()) }

func (a *fakeAgent) GrantedUntil(index uint64) time.Time {
	defer a.lock()()
	return when(a.grantIndex <= index, a.grantEnd)
}

func (a *fakeAgent) EndClaim() {
	defer a.lock()()
	a.check(a.rules == nil, "a leader's lease may get the rules of the claim")
	a.add("claim", "end")
	a.claiming = false
}

// The kernel, the checks and the roles.

func (a *fakeAgent) AnswerAll(_ context.Context, st *cluster.State) error {
	step := namesOf("open close", st != nil, st == nil)
	newest := a.Newest()
	isNewest := st == newest || newest.Nodes[a.self].Out && reflect.DeepEqual(st, newest.WithIn(a.self))
	a.check(st == nil || isNewest && read(a, &a.announced), "rules of an old state, or before the announcement")
	a.delay(step)
	defer a.lock()()
	err := a.try("claim", step)
	if err == nil {
		a.rules = st
	}
	return err
}

func (a *fakeAgent) Addresses(st *cluster.State) []spec.Address {
	defer a.lock()()
	a.add("lookup", fmt.Sprint("looks up entry ", st.Index))
	a.lookedUp = a.addresses
	return a.addresses
}

func (a *fakeAgent) Guard(on, apart, passes bool) {
	defer a.lock()()
	a.set("guard", guard{on, apart, passes})
}

type guard struct{ on, apart, passes bool }

func (g guard) String() string { return namesOf("on off apart passes", g.on, !g.on, g.apart, g.passes) }

// Held is called in each turn of the loop, so that stalls here.
func (a *fakeAgent) Held() <-chan struct{} {
	time.Sleep(time.Until(read(a, &a.stallEnd)))
	defer a.lock()()
	if !a.lastTurn.Equal(time.Now()) {
		a.lastTurn, a.turns = time.Now(), 0
		a.add("wakes", "wakes")
	}
	a.turns++
	if a.turns > 100 {
		panic("the loop spins")
	}
	return a.held
}

func (a *fakeAgent) Released(slot cluster.Slot) bool {
	return slot.Owner != a.other || !read(a, &a.unreleased)
}

func (a *fakeAgent) AnnounceAgain() { a.note("announce", "announce") }

func (a *fakeAgent) NotReady() (map[string]string, map[string]bool) {
	defer a.lock()()
	return maps.Clone(a.notReady), nil
}

func (a *fakeAgent) ClaimedRoles() []string { return read(a, &a.roles) }

func (a *fakeAgent) YieldRoles() {
	defer a.lock()()
	if len(a.roles) > 0 {
		a.add("claim", "yield roles")
	}
	a.roles = nil
}

// The clients' network, and TCP.

func (a *fakeAgent) News() <-chan struct{} { return a.news }

// send records a beacon. The caller holds the lock.
func (a *fakeAgent) send(to []spec.Address, tells any, claims bool) error {
	a.check(hosts(to) == hosts(a.lookedUp), "a beacon to other addresses")
	a.announced = claims
	a.set("tells", tells)
	return a.try("beacon", "beacon")
}

func (a *fakeAgent) decode(message []byte) beacon {
	b, err := decode(message, a.keys[0], a.self)
	a.check(err == nil, "a beacon without the node's signature by the first key")
	return b
}

// told are the flags of a beacon, with a text.
type told flags

func (b told) String() string {
	r := b.clientContact
	return namesOf("answers claims leads fit none earlier now", b.serves, b.claims, b.leads, b.fit, r == contactNever, r == contactEarlier, r == contactNow)
}

func (a *fakeAgent) SendBeacon(to []spec.Address, message []byte) error {
	defer a.lock()()
	b := a.decode(message)
	a.set("process", b.process)
	err := a.send(to, told(b.flags), b.claims)
	if err == nil && a.peer.reads {
		a.peer.heard = beaconID{b.process, b.number}
	}
	return err
}

func (a *fakeAgent) Beacons() [][]byte {
	defer a.delay("read")
	defer a.lock()()
	all := a.inbox
	a.inbox = nil
	return all
}

func (a *fakeAgent) AskKernel(about []spec.Address) error {
	a.delay("probe")
	defer a.lock()()
	a.add("probe", "probe "+hosts(about))
	if a.peer.kernel {
		time.AfterFunc(latency, func() {
			defer a.lock()()
			a.kernelAnswered = true
			protocol.Signal(a.news)
		})
	}
	return nil
}

func (a *fakeAgent) KernelAnswered() bool {
	defer a.lock()()
	answered := a.kernelAnswered
	a.kernelAnswered = false
	return answered
}

func (a *fakeAgent) WatchClients(to []spec.Address) (bool, error) {
	defer a.lock()()
	a.set("watch", hosts(to))
	watched := a.watching
	a.watching = len(to) > 0
	if a.watching && a.fails["watch"] {
		return false, errors.New("refused")
	}
	return a.clients && watched && a.watching, nil
}

func (a *fakeAgent) Call(ctx context.Context, addr, path string, request, answer any) error {
	deadline, _ := ctx.Deadline()
	a.check(addr == a.other+":7440" && path == protocol.PathBeacon && time.Until(deadline) == L, "a wrong call")
	a.delay("call")
	defer a.lock()()
	b := a.decode(request.(protocol.Beacon).Message)
	a.add("call", "call")
	if !a.peer.tcp {
		return errors.New("no route")
	}
	a.peer.heard = beaconID{b.process, b.number}
	answer.(*protocol.Beacon).Message = a.peer.next(a.other)
	return nil
}

// The neighbours of a last node.

func (a *fakeAgent) ServerID() string { return "id-" + a.self }

func (a *fakeAgent) Poll() {
	a.delay("poll")
	a.mu.Lock()
	unread := a.unread
	a.unread = map[string][]byte{}
	a.mu.Unlock()
	for _, server := range slices.Sorted(maps.Keys(unread)) {
		a.s.HearStanding(server, unread[server])
	}
}

func standingText(part []byte) string {
	s, has := decodeStanding(part)
	if !has {
		return "no standing"
	}
	return namesOf("claims begun reached quorum some all", s.claims, s.begun, s.reached, s.hasQuorum, s.ability == servesSome, s.ability == servesAll)
}

func (a *fakeAgent) SendStanding(to []spec.Address) error {
	part := a.s.Standing(a.Answers(time.Now()))
	own, _ := decodeStanding(part)
	defer a.lock()()
	return a.send(to, standingText(part), own.claims)
}

func (a *fakeAgent) HeardLately(server string) bool {
	defer a.lock()()
	_, sends := a.standings[server]
	return sends
}

func (a *fakeAgent) Overheard() (served, repeated time.Time) {
	defer a.lock()()
	return a.overheard, a.synRepeats
}

func (a *fakeAgent) OrdinaryLeaseEnd() time.Time {
	defer a.lock()()
	return when(!a.byClaim, protocol.Latest(a.leaseEnd, a.restartEnd))
}

// runPeers is what the peers and the leader do in each interval.
func (a *fakeAgent) runPeers() {
	now := time.Now()
	a.mu.Lock()
	if a.peer.sends {
		a.inbox = append(a.inbox, a.peer.next(a.other))
	}
	maps.Copy(a.unread, a.standings)
	hasNews := a.peer.sends || len(a.standings) > 0
	if a.peer.tcp && !a.lead.Self {
		a.leaderHeard = now
	}
	a.mu.Unlock()
	if a.peer.tcp && a.lead.Self {
		a.s.Answered(now)
	}
	if hasNews {
		protocol.Signal(a.news)
	}
	a.settle()
	if a.granting {
		a.grant(now.Add(testTiming.HoldFor(L)))
	}
}

// grant does with a leader's lease what the lease's holder does.
func (a *fakeAgent) grant(until time.Time) {
	if a.claiming {
		a.grantEnd, a.grantIndex = until, a.history.State.Index
		return
	}
	if a.Left(time.Now()) > 0 || a.s.MayBegin() {
		defer a.lock()()
		a.leaseEnd, a.byClaim = until, false
	}
}
