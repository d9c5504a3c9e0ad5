package survivor

import (
	"testing"
	"time"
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
	return &lastNodeFixture{lastNodeMonitor: lastNodeMonitor{
		lease: L, interval: B, self: "b", peers: map[string]peerStatus{}, own: standing{ability: servesAll, index: 5},
	}}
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
	news  func(*lastNodeFixture)
	ticks int
}

func TestQuietPeriodBeforeClaimL1L3(t *testing.T) {
	equal := standing{ability: servesAll, index: 5}
	majority := together(hearsStanding("c", standing{}), hearsStanding("d", standing{}))
	for name, c := range (tickCases{
		"nothing":           {silence, quietTicks},
		"a peer serves":     {hearsService, never},
		"a peer has served": {atTick(11, hearsService), 10 + quietTicks},
		"a kernel answers":  {kernelReplies, never},
		"a leader":          {hearsLeader, never},
		"its own lease":     {atTick(5, func(m *lastNodeFixture) { m.wake(m.now(), tick(11)) }), 10 + quietTicks},
		"a replaced restart lease": {atTick(5, func(m *lastNodeFixture) {
			m.wake(m.now(), tick(200))
			m.judge(m.now(), fiveVoters)
			m.wake(m.now(), tick(11))
		}), 10 + quietTicks},
		"a clone of itself":     {hearsStanding("b", equal), quietTicks},
		"a peer has a quorum":   {hearsStanding("c", standing{hasQuorum: true}), never},
		"a peer claims":         {hearsStanding("c", standing{claims: true}), never},
		"a majority runs":       {majority, never},
		"a majority has run":    {atTick(11, majority), 10 + gapTicks + quietTicks},
		"no link":               {func(m *lastNodeFixture) { m.linkDown = true }, never},
		"it cannot serve":       {func(m *lastNodeFixture) { m.own.ability = unable }, never},
		"a peer that cannot":    {hearsStanding("a", standing{ability: servesSome, index: 9}), quietTicks},
		"a newer log":           {hearsStanding("c", standing{ability: servesAll, index: 6}), never},
		"an older log":          {hearsStanding("a", standing{ability: servesAll, index: 4}), quietTicks},
		"a lower id":            {hearsStanding("a", equal), never},
		"a lower id has died":   {atTick(11, hearsStanding("a", equal)), 10 + gapTicks + quietTicks},
		"a higher id":           {hearsStanding("c", equal), quietTicks},
		"a stall of two leases": {atTick(1, func(m *lastNodeFixture) { m.at += 11 }), quietTicks - 11},
		"a longer stall":        {atTick(1, func(m *lastNodeFixture) { m.at += 12 }), 1 + quietTicks},
	}) {
		m := newLastNodeFixture()
		if got := m.ticksUntil(m.mayClaim, c.news); got != c.ticks {
			t.Errorf("%s: a claim after %d ticks, want %d", name, got, c.ticks)
		}
	}
}

func TestClientsShowThatANodeIsIsolatedL2(t *testing.T) {
	overhears := func(served, repeated int) func(*lastNodeFixture) {
		return together(atTick(1, hearsService), func(m *lastNodeFixture) { m.overhear(tick(served), tick(repeated)) })
	}
	for name, c := range (tickCases{
		"a peer's last connection":   {overhears(7, 0), 6 + quietTicks},
		"a later one":                {overhears(8, 0), never},
		"and then a client fails":    {overhears(8, 9), 7 + quietTicks},
		"a client has failed before": {overhears(8, 8), never},
	}) {
		m := newLastNodeFixture()
		if got := m.ticksUntil(m.mayClaim, c.news); got != c.ticks {
			t.Errorf("%s: a claim after %d ticks, want %d", name, got, c.ticks)
		}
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
		"steady":             {silence, noticeTicks - 1},
		"a late step":        {atTick(20, func(m *lastNodeFixture) { m.at++ }), noticeTicks - 2},
		"a later step":       {atTick(20, func(m *lastNodeFixture) { m.at += 2 }), noticeTicks - 1},
		"only such steps":    {func(m *lastNodeFixture) { m.at += 2 }, 11},
		"a stall of a lease": {atTick(25, func(m *lastNodeFixture) { m.at += 5 }), 6 + noticeTicks},
	}) {
		m := newClaimingLastNode(false)
		begins := func(now time.Time) bool {
			return m.asClaimant(now, claimant{mayBegin: true}, false).next() == renewClaim
		}
		if got := m.ticksUntil(begins, c.news); got != c.ticks {
			t.Errorf("%s: it begins after %d ticks, want %d", name, got, c.ticks)
		}
	}
	short := lastNodeMonitor{lease: 60 * ms, interval: 10 * ms}
	long := lastNodeMonitor{lease: 6 * time.Second, interval: time.Second}
	if short.noticePeriod() != 600*ms || short.quietPeriod() != 900*ms || long.quietPeriod() != 18*time.Second {
		t.Errorf("other leases have the times %v, %v and %v", short.noticePeriod(), short.quietPeriod(), long.quietPeriod())
	}
}

func TestWhenALastNodeYieldsL7(t *testing.T) {
	serving := standing{claims: true, reached: true, ability: servesAll}
	for name, c := range (tickCases{
		"nothing":                       {silence, never},
		"a peer serves":                 {hearsService, 0},
		"a kernel answers":              {kernelReplies, 1},
		"that of a claimant on guard":   {together(kernelReplies, hearsStanding("a", standing{claims: true})), never},
		"which has yielded since":       {together(hearsStanding("a", standing{}), atTick(20, together(kernelReplies, hearsStanding("a", standing{claims: true})))), never},
		"beside a peer without a claim": {together(kernelReplies, hearsStanding("a", standing{})), 1},
		"before its claimant's beacon":  {together(atTick(20, kernelReplies), atTick(21, hearsStanding("a", standing{claims: true}))), never},
		"a claimant with a lower id":    {hearsStanding("a", serving), 0},
		"one with a higher id":          {hearsStanding("c", serving), never},
		"a leader":                      {hearsLeader, commitTicks},
		"a peer has a quorum":           {hearsStanding("a", standing{hasQuorum: true}), commitTicks},
		"a leader for a moment":         {atTick(20, hearsLeader), never},
		"its server fails":              {together(hearsStanding("c", standing{ability: servesSome}), func(m *lastNodeFixture) { m.own.ability = unable }), quietTicks},
	}) {
		m := newClaimingLastNode(true)
		yields := func(now time.Time) bool { return m.asClaimant(now, claimant{}, false).mustYield }
		if got := m.ticksUntil(yields, c.news); got != c.ticks {
			t.Errorf("%s: it yields after %d ticks, want %d", name, got, c.ticks)
		}
	}
	idle := newClaimingLastNode(false)
	if idle.ticksUntil(idle.yields, silence) != never || idle.ticksUntil(idle.yields, hearsLeader) != 0 {
		t.Error("a claim without clients must last until the first sign")
	}
	for committed, want := range map[bool]claimAction{true: replaceClaim, false: yieldClaim} {
		m := newClaimingLastNode(true)
		if got := m.asClaimant(m.now(), claimant{begun: true, leased: true, committed: committed}, true).next(); got != want {
			t.Errorf("a grant, committed %v: action %d, want %d", committed, got, want)
		}
	}
}

func TestALastNodeLeavesItsGuardWhileItHearsClientsL7(t *testing.T) {
	m := newClaimingLastNode(false)
	clients := func(heard bool) func(*lastNodeFixture) {
		return func(m *lastNodeFixture) { m.hearClients(m.now(), heard) }
	}
	guards := func(now time.Time) bool { return !m.reachesClients(now) }
	got := [...]int{
		m.ticksUntil(m.reachesClients, clients(false)), m.ticksUntil(m.reachesClients, clients(true)),
		m.ticksUntil(guards, clients(true)), m.ticksUntil(guards, clients(false)),
	}
	if want := [...]int{never, gapTicks, never, 100 - 1}; got != want {
		t.Errorf("%v ticks, want %v", got, want)
	}
}

func TestFirstLeaseWaitIsBoundedL5(t *testing.T) {
	announces, serves := hearsStanding("a", standing{claims: true}), hearsStanding("a", standing{claims: true, reached: true})
	for name, c := range (tickCases{
		"nobody is heard":            {silence, memoryTicks},
		"one of two peers":           {hearsStanding("a", standing{}), memoryTicks},
		"both":                       {together(hearsStanding("a", standing{}), hearsStanding("c", standing{})), 1},
		"the second of them":         {hearsStanding("c", standing{}), memoryTicks},
		"one that serves":            {hearsService, 1},
		"its old beacon":             {atTick(1, hearsService), memoryTicks},
		"its next one":               {atTick(2, hearsService), 1},
		"the link comes late":        {atTick(10, func(m *lastNodeFixture) { m.noteSent(m.now(), false) }), 10 + memoryTicks},
		"it stays down":              {func(m *lastNodeFixture) { m.linkDown = true }, memoryTicks},
		"a peer claims later":        {together(hearsLeader, func(m *lastNodeFixture) { hearsStanding("a", standing{claims: m.at > 10})(m) }), 10 + memoryTicks + 1},
		"a claimant has died":        {atTick(11, serves), 10 + memoryTicks},
		"one has withdrawn":          {together(atTick(11, serves), atTick(20, hearsStanding("a", standing{}))), 19},
		"one knows of no quorum":     {announces, never},
		"a deaf one":                 {together(hearsLeader, announces), memoryTicks + 1},
		"a deaf one with clients":    {together(hearsLeader, serves), commitTicks + memoryTicks + 1},
		"this node claims by itself": {func(m *lastNodeFixture) { m.announce(m.now(), true) }, never},
	}) {
		m := newLastNodeFixture()
		if got := m.ticksUntil(m.mayStart, c.news); got != c.ticks {
			t.Errorf("%s: a lease after %d ticks, want %d", name, got, c.ticks)
		}
	}
}

func TestAnOrdinaryFailoverWaitsForNoLastNodeL5(t *testing.T) {
	m := newLastNodeFixture()
	m.wake(tick(0), time.Time{})
	if !m.mayStartServing(tick(0), nil) {
		t.Error("a node waits, although no other one can claim")
	}
	m.wake(tick(100), tick(98))
	if !m.mayStart(tick(100)) {
		t.Error("a node waits, although its lease has just ended")
	}
	m.wake(tick(101), time.Time{})
	if !m.hasQuorum(tick(103)) || m.hasQuorum(tick(104)) {
		t.Error("a lease must show a quorum for L after its end")
	}
}

func TestStandingDecodesWithTrailingBytes(t *testing.T) {
	want := standing{claims: true, hasQuorum: true, ability: servesSome, index: 1 << 40}
	if got, ok := decodeStanding(append(want.encode(), 1, 2)); !ok || got != want {
		t.Errorf("read %+v", got)
	}
	if _, ok := decodeStanding(want.encode()[:standingSize-1]); ok {
		t.Error("a short one is read")
	}
}

func TestALastNodeIsOnGuardUntilItServesClientsL7(t *testing.T) {
	hearsClient := func(m *lastNodeFixture) { m.hearClients(m.now(), true) }
	for name, c := range map[string]struct {
		news   func(*lastNodeFixture)
		serves bool
	}{
		"no client":                     {silence, false},
		"clients":                       {hearsClient, true},
		"clients of a peer that serves": {together(hearsClient, hearsService), false},
	} {
		m := newLastNodeFixture()
		m.ticksUntil(m.mayClaim, silence)
		if !m.guards(m.now()) {
			t.Errorf("%s: the rules of the claim would come before the guard", name)
		}
		m.announce(m.now(), true)
		m.ticksUntil(m.reachesClients, c.news)
		m.noteClaim(m.now(), true)
		if m.own.reached != c.serves || m.guards(m.now()) == c.serves {
			t.Errorf("%s: it has served clients: %v, it is on guard: %v", name, m.own.reached, m.guards(m.now()))
		}
	}
}

func TestALongClaimTakesNoMoreMemoryG6(t *testing.T) {
	m := newLastNodeFixture()
	m.ticksUntil(m.mayClaim, hearsStanding("a", servingClaim))
	if len(m.claimants) != 1 {
		t.Errorf("%d claimants", len(m.claimants))
	}
}

// The port may have been blocked between the two claims.
func TestTheClientsOfAnEarlierClaimDoNotCountL7(t *testing.T) {
	m := newLastNodeFixture()
	m.hearClients(m.now(), true)
	later := m.now().Add(G)
	before := m.reachesClients(later)
	m.announce(later, true)
	if after := m.reachesClients(later); !before || after {
		t.Errorf("it reaches clients before the new claim: %t, after it: %t", before, after)
	}
}
