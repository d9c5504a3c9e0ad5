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
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A fakeAgent replaces all other parts of the agent. It records what the Survivor does, and fails the test for what no
// scenario may do. A scenario changes the fields while the Survivor waits. Begin with scenario_test.go.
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
	unassertedClaims     int // see assertClaim

	addresses, lookedUp []spec.Address
	rules               *cluster.State
	held                chan struct{}
	unreleased          bool
	notReady            map[string]string
	roles               []string
	failing, pairEnded  bool
	pendingIn           bool
	gateway             fakeGateway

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
	kernel       bool   // replies to probes
	lost         uint32 // of its beacons, before each that arrives
}

// fakeGateway is what the probes of the gateway have found.
type fakeGateway struct{ replied, silent, needed bool }

func (p *fakePeer) next(sender string) []byte {
	p.number += 1 + p.lost
	return p.encode(p.key, sender)
}

// latency delays the disk, a call and the peer's kernel. It keeps their events apart from the loop's.
const latency = 100 * time.Microsecond

func newFakeAgent(t *testing.T) *fakeAgent {
	key := []byte("key")
	a := &fakeAgent{
		t: t, self: "a", other: "b", zero: time.Now(), states: map[string]string{},
		fails: map[string]bool{}, takes: map[string]time.Duration{saveArmed: latency, callByTCP: latency},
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
		Keys:    func() [][]byte { return read(a, &a.keys) },
		Failing: func() bool { return read(a, &a.failing) },
		ProbeGateway: func(time.Time) (replied, silent, needed bool) {
			g := read(a, &a.gateway)
			return g.replied, g.silent, g.needed
		},
		PairEnded: func(st *cluster.State) bool { return st.OfTwo(a.self) && read(a, &a.pairEnded) },
		Learned:   func() { a.note("look-ups", "report new virtual IPs") },
		Lapsed:    func(d time.Duration) { a.note("lapses", "report lapse of "+millis(d)) },
		Unplugged: func(d time.Duration) { a.note("time without link", "report "+millis(d)+" without link") },
	}
	if a.adapt != nil {
		a.adapt(&c)
	}
	a.s = New(c)
	ended := make(chan error)
	go func() { ended <- a.s.Run(a.t.Context()) }()
	a.t.Cleanup(func() {
		assert.NoError(a.t, <-ended)
		time.Sleep(time.Minute) // for a slow disk or call
		assert.Nil(a.t, read(a, &a.changed), "Run still watches the store")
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

func (a *fakeAgent) note(topic, text string) {
	defer a.lock()()
	a.add(topic, text)
}

// try records a step that a scenario can make fail. The caller holds the lock.
func (a *fakeAgent) try(topic, step string) error {
	if a.fails[step] {
		a.add(topic, step+": fails")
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
		kind = "debug log"
	}
	l.a.note(kind, kind+": "+beginning)
	return nil
}

func addressText(addresses []spec.Address) string {
	var all []string
	for _, address := range addresses {
		all = append(all, address.Addr.String())
	}
	return list(all...)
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
	a.delay(saveArmed)
	defer a.lock()()
	err := a.try("arming", fmt.Sprint(saveArmed, " = ", armed))
	if err == nil {
		a.armed = armed
	}
	return err
}

// The lease.

func (a *fakeAgent) Left(now time.Time) time.Duration { return max(read(a, &a.leaseEnd).Sub(now), 0) }

func (a *fakeAgent) HasLease(now time.Time) bool {
	return a.Left(now) > 0 || now.Before(read(a, &a.restartEnd))
}

func (a *fakeAgent) BeginClaim() bool {
	defer a.lock()()
	a.claiming = a.try("claim", startClaim) == nil
	return a.claiming
}

func (a *fakeAgent) Claim(until time.Time) error {
	defer a.lock()()
	assert.True(a.t, a.claiming && a.announced && a.rules != nil, "a lease for a claim that is not announced, or has no rules")
	assert.LessOrEqual(a.t, time.Until(until), holdTime, "the claim's lease is too long")
	topic, step := "renewals", renewLease
	if !time.Now().Before(a.leaseEnd) {
		topic, step = "claim", serveByClaim
	}
	err := a.try(topic, step)
	if err == nil {
		a.leaseEnd, a.byClaim = until, true
	}
	if err == nil && step == serveByClaim {
		a.unassertedClaims++
	}
	return err
}

func (a *fakeAgent) Revoke() error {
	defer a.lock()()
	err := a.try("claim", revokeLease)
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
	assert.Nil(a.t, a.rules, "a leader's lease may get the rules of the claim")
	a.add("claim", endClaim)
	a.claiming = false
}

// The kernel, the checks and the roles.

func (a *fakeAgent) AnswerAll(_ context.Context, st *cluster.State) error {
	step := writeRules
	if st == nil {
		step = restoreRules
	}
	newest := a.Newest()
	isNewest := st == newest || newest.Nodes[a.self].Out && reflect.DeepEqual(st, newest.WithIn(a.self))
	assert.True(a.t, st == nil || isNewest && read(a, &a.announced), "rules of an old state, or before the announcement")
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
	a.add("look-ups", fmt.Sprint("look up virtual IPs of log entry ", st.Index))
	a.lookedUp = a.addresses
	return a.addresses
}

func (a *fakeAgent) Guard(on, apart, passes bool) {
	defer a.lock()()
	a.set("guard", list(wordIf(on, "guard on"), wordIf(!on, "guard off"), wordIf(apart, "partitioned"), wordIf(passes, "new flows pass")))
}

// Held is called in each turn of the loop, so that stalls here.
func (a *fakeAgent) Held() <-chan struct{} {
	time.Sleep(time.Until(read(a, &a.stallEnd)))
	defer a.lock()()
	if !a.lastTurn.Equal(time.Now()) {
		a.lastTurn, a.turns = time.Now(), 0
		a.add("wake-ups", "loop wakes up")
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

func (a *fakeAgent) AnnounceAgain() { a.note("announcements", announceIPs) }

func (a *fakeAgent) NotReady() (map[string]string, map[string]bool) {
	defer a.lock()()
	return maps.Clone(a.notReady), nil
}

func (a *fakeAgent) ClaimedRoles() []string { return read(a, &a.roles) }

func (a *fakeAgent) YieldRoles() {
	defer a.lock()()
	if len(a.roles) > 0 {
		a.add("claim", yieldRoles)
	}
	a.roles = nil
}

// The clients' network, and TCP.

func (a *fakeAgent) News() <-chan struct{} { return a.news }

// send records a beacon. The caller holds the lock.
func (a *fakeAgent) send(to []spec.Address, says string, claims bool) error {
	assert.Equal(a.t, addressText(a.lookedUp), addressText(to), "a beacon to other addresses")
	a.announced = claims
	a.set("beacon contents", "beacon says: "+says)
	return a.try("beacons", sendBeacon)
}

func (a *fakeAgent) decode(message []byte) beacon {
	b, err := decode(message, a.keys[0], a.self)
	assert.NoError(a.t, err, "a beacon without the node's signature by the first key")
	return b
}

func beaconText(f flags) string {
	contact := map[clientContact]string{
		contactNever: "no client reached", contactEarlier: "clients reached earlier", contactNow: "reaches clients",
	}
	return list(
		wordIf(f.serves, "serving"), wordIf(f.claims, "claiming"), wordIf(f.leads, "leader"), wordIf(f.fit, "could take over"),
		wordIf(f.unfit, "unfit"),
		contact[f.clientContact],
	)
}

func (a *fakeAgent) SendBeacon(to []spec.Address, message []byte) error {
	defer a.lock()()
	b := a.decode(message)
	a.set("process", fmt.Sprint("beacon has process number ", b.process))
	err := a.send(to, beaconText(b.flags), b.claims)
	if err == nil && a.peer.reads {
		a.peer.heard = beaconID{b.process, b.number}
	}
	return err
}

func (a *fakeAgent) Beacons() [][]byte {
	defer a.delay(readBeacons)
	defer a.lock()()
	all := a.inbox
	a.inbox = nil
	return all
}

func (a *fakeAgent) AskKernel(about []spec.Address) error {
	a.delay(probeKernel)
	defer a.lock()()
	a.add("probes", probeKernel+" "+addressText(about))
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
	state := watchClients + " of " + addressText(to)
	if len(to) == 0 {
		state = "stop watching clients"
	}
	a.set("client watch", state)
	watched := a.watching
	a.watching = len(to) > 0
	if a.watching && a.fails[watchClients] {
		return false, errors.New("refused")
	}
	return a.clients && watched && a.watching, nil
}

func (a *fakeAgent) Call(ctx context.Context, addr, path string, request, answer any) error {
	deadline, _ := ctx.Deadline()
	assert.Equal(a.t, a.other+":7440", addr)
	assert.Equal(a.t, protocol.PathBeacon, path)
	assert.Equal(a.t, L, time.Until(deadline), "the timeout of a call")
	a.delay(callByTCP)
	defer a.lock()()
	b := a.decode(request.(protocol.Beacon).Message)
	a.add("calls", callByTCP)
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
	a.delay(pollPeers)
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
		return "serving by an ordinary lease"
	}
	return list(
		wordIf(s.claims, "claiming"), wordIf(s.begun, "claim serves"), wordIf(s.reached, "clients reached"), wordIf(s.hasQuorum, "has quorum"),
		wordIf(s.ability == servesSome, "can serve some services"), wordIf(s.ability == servesAll, "can serve all services"),
	)
}

func (a *fakeAgent) SendStanding(to []spec.Address) error {
	part := a.s.Standing(a.HasLease(time.Now()))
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
		a.grant(now.Add(holdTime))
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
