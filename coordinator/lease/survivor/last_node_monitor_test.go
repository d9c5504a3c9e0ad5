package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// The times of the rules in ticks of B. A fixture takes its first step at tick 1.
const (
	gapTicks    = int(G / B)
	quietTicks  = int(quietPeriod / B)
	noticeTicks = int(noticePeriod / B)
	memoryTicks = int(claimMemory / B)
	commitTicks = int(commitTimeout / B)
)

// lastNodeFixture runs the monitor of node b of five, which could serve all clients.
type lastNodeFixture struct {
	lastNodeMonitor
	at       int
	linkDown bool
}

func newLastNodeFixture() *lastNodeFixture {
	return &lastNodeFixture{
		lease: L, interval: B, self: "b", peers: map[string]peerStatus{}, own: standing{ability: servesAll, index: 5}}
}

func (m *lastNodeFixture) now() time.Time { return tick(m.at) }

// ticksUntil steps until a condition holds, and returns how long that took. news is called in each step.
func (m *lastNodeFixture) ticksUntil(holds func(time.Time) bool, news func(*lastNodeFixture)) int {
	for ticks := range never {
		m.at++
		m.wake(m.now(), time.Time{})
		m.noteSent(m.now(), !m.linkDown)
		news(m)
		m.judge(m.now(), fiveVoters)
		if holds(m.now()) {
			return ticks
		}
	}
	return never
}

func (m *lastNodeFixture) mayClaim(now time.Time) bool { return m.asCandidate(now).mayClaim() }

func (m *lastNodeFixture) mayStart(now time.Time) bool {
	return m.mayStartServing(now, []string{"a", "c"})
}

func silence(*lastNodeFixture)         {}
func hearsService(m *lastNodeFixture)  { m.hear(m.now(), "a", nil) }
func kernelReplies(m *lastNodeFixture) { m.hearKernel(m.now()) }
func hearsLeader(m *lastNodeFixture)   { m.noteQuorum(m.now()) }

func hearsStanding(server string, s standing) func(*lastNodeFixture) {
	return func(m *lastNodeFixture) { m.hear(m.now(), server, s.encode()) }
}

func together(all ...func(*lastNodeFixture)) func(*lastNodeFixture) {
	return func(m *lastNodeFixture) {
		for _, news := range all {
			news(m)
		}
	}
}

func atTick(at int, news func(*lastNodeFixture)) func(*lastNodeFixture) {
	return func(m *lastNodeFixture) {
		if m.at == at {
			news(m)
		}
	}
}

type tickCases map[string]struct {
	news  func(*lastNodeFixture) // is called in each step
	ticks int                    // until the condition of the test holds
}

func TestQuietPeriodBeforeClaimL1L3(t *testing.T) {
	equal := standing{ability: servesAll, index: 5}
	majority := together(hearsStanding("c", standing{}), hearsStanding("d", standing{}))
	for name, c := range (tickCases{
		"nothing":           {news: silence, ticks: quietTicks},
		"a peer serves":     {news: hearsService, ticks: never},
		"a peer has served": {news: atTick(11, hearsService), ticks: 10 + quietTicks},
		"a kernel answers":  {news: kernelReplies, ticks: never},
		"a leader":          {news: hearsLeader, ticks: never},
		"its own lease":     {news: atTick(5, func(m *lastNodeFixture) { m.wake(m.now(), tick(11)) }), ticks: 10 + quietTicks},
		"a replaced restart lease": {news: atTick(5, func(m *lastNodeFixture) {
			m.wake(m.now(), tick(200))
			m.judge(m.now(), fiveVoters)
			m.wake(m.now(), tick(11))
		}), ticks: 10 + quietTicks},
		"a clone of itself":     {news: hearsStanding("b", equal), ticks: quietTicks},
		"a peer has a quorum":   {news: hearsStanding("c", standing{hasQuorum: true}), ticks: never},
		"a peer claims":         {news: hearsStanding("c", standing{claims: true}), ticks: never},
		"a majority runs":       {news: majority, ticks: never},
		"a majority has run":    {news: atTick(11, majority), ticks: 10 + gapTicks + quietTicks},
		"no link":               {news: func(m *lastNodeFixture) { m.linkDown = true }, ticks: never},
		"it cannot serve":       {news: func(m *lastNodeFixture) { m.own.ability = unable }, ticks: never},
		"a less able peer":      {news: hearsStanding("a", standing{ability: servesSome, index: 9}), ticks: quietTicks},
		"a newer log":           {news: hearsStanding("c", standing{ability: servesAll, index: 6}), ticks: never},
		"an older log":          {news: hearsStanding("a", standing{ability: servesAll, index: 4}), ticks: quietTicks},
		"a lower id":            {news: hearsStanding("a", equal), ticks: never},
		"a lower id has died":   {news: atTick(11, hearsStanding("a", equal)), ticks: 10 + gapTicks + quietTicks},
		"a higher id":           {news: hearsStanding("c", equal), ticks: quietTicks},
		"a stall of two leases": {news: atTick(1, func(m *lastNodeFixture) { m.at += 11 }), ticks: quietTicks - 11},
		"a longer stall":        {news: atTick(1, func(m *lastNodeFixture) { m.at += 12 }), ticks: 1 + quietTicks},
	}) {
		m := newLastNodeFixture()
		assert.Equal(t, c.ticks, m.ticksUntil(m.mayClaim, c.news), name)
	}
}

func TestClientsShowThatANodeIsIsolatedL2(t *testing.T) {
	overhears := func(served, repeated int) func(*lastNodeFixture) {
		return together(atTick(1, hearsService), func(m *lastNodeFixture) { m.overhear(tick(served), tick(repeated)) })
	}
	for name, c := range (tickCases{
		"a peer's last connection":           {news: overhears(7, 0), ticks: 6 + quietTicks},
		"a later connection":                 {news: overhears(8, 0), ticks: never},
		"a later connection, then a failure": {news: overhears(8, 9), ticks: 7 + quietTicks},
		"a client has failed before":         {news: overhears(8, 8), ticks: never},
	}) {
		m := newLastNodeFixture()
		assert.Equal(t, c.ticks, m.ticksUntil(m.mayClaim, c.news), name)
	}
}

func newClaimingLastNode(reached bool) *lastNodeFixture {
	m := newLastNodeFixture()
	m.ticksUntil(m.mayClaim, atTick(1, kernelReplies))
	m.announce(m.now(), true)
	m.own.reached = reached
	return m
}

func TestNoticePeriodExcludesStallsL4(t *testing.T) {
	for name, c := range (tickCases{
		"steady":             {news: silence, ticks: noticeTicks - 1},
		"a late step":        {news: atTick(20, func(m *lastNodeFixture) { m.at++ }), ticks: noticeTicks - 2},
		"a later step":       {news: atTick(20, func(m *lastNodeFixture) { m.at += 2 }), ticks: noticeTicks - 1},
		"only such steps":    {news: func(m *lastNodeFixture) { m.at += 2 }, ticks: 11},
		"a shorter stall":    {news: atTick(25, func(m *lastNodeFixture) { m.at += 4 }), ticks: noticeTicks - 1},
		"a stall of a lease": {news: atTick(25, func(m *lastNodeFixture) { m.at += 5 }), ticks: 6 + noticeTicks},
	}) {
		m := newClaimingLastNode(false)
		begins := func(now time.Time) bool {
			return m.asClaimant(now, claimant{mayBegin: true}, false).next() == renewClaim
		}
		assert.Equal(t, c.ticks, m.ticksUntil(begins, c.news), name)
	}
	short := lastNodeMonitor{lease: 60 * ms, interval: 10 * ms}
	long := lastNodeMonitor{lease: 6 * time.Second, interval: time.Second}
	assert.Equal(t, 600*ms, short.noticePeriod(), "the minimum")
	assert.Equal(t, 900*ms, short.quietPeriod(), "the minimum")
	assert.Equal(t, 3*long.lease, long.quietPeriod())
}

func TestWhenALastNodeYieldsL7(t *testing.T) {
	serving := standing{claims: true, reached: true, ability: servesAll}
	announces, waits := hearsStanding("a", standing{claims: true}), hearsStanding("a", standing{})
	serverFails := func(m *lastNodeFixture) { m.own.ability = unable }
	for name, c := range (tickCases{
		"nothing":                              {news: silence, ticks: never},
		"a peer serves":                        {news: hearsService, ticks: 0},
		"a kernel answers":                     {news: kernelReplies, ticks: 1},
		"a claimant's kernel answers":          {news: together(kernelReplies, announces), ticks: never},
		"the kernel of a new claimant answers": {news: together(waits, atTick(20, together(kernelReplies, announces))), ticks: never},
		"a kernel answers, and no peer claims": {news: together(kernelReplies, waits), ticks: 1},
		"a kernel answers before its beacon":   {news: together(atTick(20, kernelReplies), atTick(21, announces)), ticks: never},
		"a claimant with a lower id":           {news: hearsStanding("a", serving), ticks: 0},
		"a claimant with a higher id":          {news: hearsStanding("c", serving), ticks: never},
		"a leader":                             {news: hearsLeader, ticks: commitTicks},
		"a peer has a quorum":                  {news: hearsStanding("a", standing{hasQuorum: true}), ticks: commitTicks},
		"a leader for a moment":                {news: atTick(20, hearsLeader), ticks: never},
		"its server fails":                     {news: together(hearsStanding("c", standing{ability: servesSome}), serverFails), ticks: quietTicks},
	}) {
		m := newClaimingLastNode(true)
		yields := func(now time.Time) bool { return m.asClaimant(now, claimant{}, false).mustYield }
		assert.Equal(t, c.ticks, m.ticksUntil(yields, c.news), name)
	}
	idle := newClaimingLastNode(false)
	assert.Equal(t, never, idle.ticksUntil(idle.yields, silence), "a claim without clients lasts")
	assert.Zero(t, idle.ticksUntil(idle.yields, hearsLeader), "it ends at the first sign of service")
	for committed, want := range map[bool]claimAction{true: replaceClaim, false: yieldClaim} {
		m := newClaimingLastNode(true)
		got := m.asClaimant(m.now(), claimant{begun: true, leased: true, committed: committed}, true).next()
		assert.Equal(t, want, got, "a grant, committed: %t", committed)
	}
}

func TestALastNodeLeavesItsGuardWhileItHearsClientsL7(t *testing.T) {
	m := newClaimingLastNode(false)
	clients := func(heard bool) func(*lastNodeFixture) {
		return func(m *lastNodeFixture) { m.hearClients(m.now(), heard) }
	}
	guards := func(now time.Time) bool { return !m.reachesClients(now) }
	assert.Equal(t, never, m.ticksUntil(m.reachesClients, clients(false)))
	assert.Equal(t, gapTicks, m.ticksUntil(m.reachesClients, clients(true)))
	assert.Equal(t, never, m.ticksUntil(guards, clients(true)))
	assert.Equal(t, 100-1, m.ticksUntil(guards, clients(false)), "100 B after the last client")
}

func TestFirstLeaseWaitIsBoundedL5(t *testing.T) {
	announces, serves := hearsStanding("a", standing{claims: true}), hearsStanding("a", standing{claims: true, reached: true})
	announcesLater := func(m *lastNodeFixture) { hearsStanding("a", standing{claims: m.at > 10})(m) }
	for name, c := range (tickCases{
		"nobody is heard":              {news: silence, ticks: memoryTicks},
		"one of two peers":             {news: hearsStanding("a", standing{}), ticks: memoryTicks},
		"both peers":                   {news: together(hearsStanding("a", standing{}), hearsStanding("c", standing{})), ticks: 1},
		"the other of two peers":       {news: hearsStanding("c", standing{}), ticks: memoryTicks},
		"a peer that serves":           {news: hearsService, ticks: 1},
		"an old beacon of that peer":   {news: atTick(1, hearsService), ticks: memoryTicks},
		"a new beacon of that peer":    {news: atTick(2, hearsService), ticks: 1},
		"the link comes late":          {news: atTick(10, func(m *lastNodeFixture) { m.noteSent(m.now(), false) }), ticks: 10 + memoryTicks},
		"the link stays down":          {news: func(m *lastNodeFixture) { m.linkDown = true }, ticks: memoryTicks},
		"a peer claims later":          {news: together(hearsLeader, announcesLater), ticks: 10 + memoryTicks + 1},
		"a claimant has died":          {news: atTick(11, serves), ticks: 10 + memoryTicks},
		"a claimant has withdrawn":     {news: together(atTick(11, serves), atTick(20, hearsStanding("a", standing{}))), ticks: 19},
		"a claimant, and no quorum":    {news: announces, ticks: never},
		"a deaf claimant":              {news: together(hearsLeader, announces), ticks: memoryTicks + 1},
		"a deaf claimant with clients": {news: together(hearsLeader, serves), ticks: commitTicks + memoryTicks + 1},
		"this node claims by itself":   {news: func(m *lastNodeFixture) { m.announce(m.now(), true) }, ticks: never},
	}) {
		m := newLastNodeFixture()
		assert.Equal(t, c.ticks, m.ticksUntil(m.mayStart, c.news), name)
	}
}

func TestAnOrdinaryFailoverWaitsForNoLastNodeL5(t *testing.T) {
	m := newLastNodeFixture()
	m.wake(tick(0), time.Time{})
	assert.True(t, m.mayStartServing(tick(0), nil), "no other node can claim")
	m.wake(tick(100), tick(98))
	assert.True(t, m.mayStart(tick(100)), "its lease has just ended")
	m.wake(tick(101), time.Time{})
	assert.True(t, m.hasQuorum(tick(98).Add(L-B)), "a lease shows a quorum for L after its end")
	assert.False(t, m.hasQuorum(tick(98).Add(L)))
}

func TestStandingDecodesWithTrailingBytes(t *testing.T) {
	want := standing{claims: true, hasQuorum: true, ability: servesSome, index: 1 << 40}
	got, ok := decodeStanding(append(want.encode(), 1, 2))
	assert.True(t, ok)
	assert.Equal(t, want, got)
	_, ok = decodeStanding(want.encode()[:standingSize-1])
	assert.False(t, ok, "a standing that is too short")
}

func TestALastNodeIsOnGuardUntilItServesClientsL7(t *testing.T) {
	hearsClient := func(m *lastNodeFixture) { m.hearClients(m.now(), true) }
	for name, c := range map[string]struct {
		news   func(*lastNodeFixture)
		serves bool
	}{
		"no client":                     {news: silence, serves: false},
		"clients":                       {news: hearsClient, serves: true},
		"clients of a peer that serves": {news: together(hearsClient, hearsService), serves: false},
	} {
		m := newLastNodeFixture()
		m.ticksUntil(m.mayClaim, silence)
		assert.True(t, m.guards(m.now()), "%s: the guard comes before the rules of the claim", name)
		m.announce(m.now(), true)
		m.ticksUntil(m.reachesClients, c.news)
		m.noteClaim(m.now(), true)
		assert.Equal(t, c.serves, m.own.reached, name)
		assert.Equal(t, !c.serves, m.guards(m.now()), name)
	}
}

func TestALongClaimTakesNoMoreMemoryG6(t *testing.T) {
	m := newLastNodeFixture()
	m.ticksUntil(m.mayClaim, hearsStanding("a", servingClaim))
	assert.Len(t, m.claimants, 1)
}

// The port may have been blocked between the two claims.
func TestTheClientsOfAnEarlierClaimDoNotCountL7(t *testing.T) {
	m := newLastNodeFixture()
	m.hearClients(m.now(), true)
	later := m.now().Add(G)
	assert.True(t, m.reachesClients(later), "before the new claim")
	m.announce(later, true)
	assert.False(t, m.reachesClients(later), "after the new claim")
}
