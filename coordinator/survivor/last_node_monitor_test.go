package survivor

import (
	"testing"
	"time"
)

// watcher is node b of five, which could serve all clients.
type watcher struct {
	lastNodeMonitor
	at       int
	linkDown bool
}

func newWatcher() *watcher {
	return &watcher{lastNodeMonitor: lastNodeMonitor{
		lease: testLease, interval: interval, self: "b", peers: map[string]peerStatus{}, own: standing{ability: servesAll, index: 5},
	}}
}

func (w *watcher) now() time.Time { return tick(w.at) }

// ticksUntil steps until a condition holds, and returns how long that took. news is called in each step.
func (w *watcher) ticksUntil(holds func(time.Time) bool, news func(*watcher)) int {
	for ticks := range never {
		w.at++
		w.wake(w.now(), time.Time{})
		w.noteSent(w.now(), !w.linkDown)
		news(w)
		w.judge(w.now(), fiveVoters)
		if holds(w.now()) {
			return ticks
		}
	}
	return never
}

func (w *watcher) mayClaim(now time.Time) bool { return w.asCandidate(now).mayClaim() }

func (w *watcher) mayStart(now time.Time) bool { return w.mayStartServing(now, []string{"a", "c"}) }

func silence(*watcher)         {}
func hearsService(w *watcher)  { w.hear(w.now(), "a", nil) }
func kernelReplies(w *watcher) { w.hearKernel(w.now()) }
func hearsLeader(w *watcher)   { w.noteQuorum(w.now()) }

func tells(server string, s standing) func(*watcher) {
	return func(w *watcher) { w.hear(w.now(), server, s.encode()) }
}

func together(all ...func(*watcher)) func(*watcher) {
	return func(w *watcher) {
		for _, news := range all {
			news(w)
		}
	}
}

func atTick(at int, news func(*watcher)) func(*watcher) {
	return func(w *watcher) {
		if w.at == at {
			news(w)
		}
	}
}

type tickCases map[string]struct {
	news  func(*watcher)
	ticks int
}

func TestWhatKeepsTheLastNodeFromAClaimL1L3(t *testing.T) {
	equal := standing{ability: servesAll, index: 5}
	majority := together(tells("c", standing{}), tells("d", standing{}))
	for name, c := range (tickCases{
		"nothing":           {silence, 18},
		"a peer serves":     {hearsService, never},
		"a peer has served": {atTick(11, hearsService), 28},
		"a kernel answers":  {kernelReplies, never},
		"a leader":          {hearsLeader, never},
		"its own lease":     {atTick(5, func(w *watcher) { w.wake(w.now(), tick(11)) }), 28},
		"a replaced restart lease": {atTick(5, func(w *watcher) {
			w.wake(w.now(), tick(200))
			w.judge(w.now(), fiveVoters)
			w.wake(w.now(), tick(11))
		}), 28},
		"a clone of itself":     {tells("b", equal), 18},
		"a peer has a quorum":   {tells("c", standing{hasQuorum: true}), never},
		"a peer claims":         {tells("c", standing{claims: true}), never},
		"a majority runs":       {majority, never},
		"a majority has run":    {atTick(11, majority), 32},
		"no link":               {func(w *watcher) { w.linkDown = true }, never},
		"it cannot serve":       {func(w *watcher) { w.own.ability = unable }, never},
		"a peer that cannot":    {tells("a", standing{ability: servesSome, index: 9}), 18},
		"a newer log":           {tells("c", standing{ability: servesAll, index: 6}), never},
		"an older log":          {tells("a", standing{ability: servesAll, index: 4}), 18},
		"a lower id":            {tells("a", equal), never},
		"a lower id has died":   {atTick(11, tells("a", equal)), 32},
		"a higher id":           {tells("c", equal), 18},
		"a stall of two leases": {atTick(1, func(w *watcher) { w.at += 11 }), 7},
		"a longer stall":        {atTick(1, func(w *watcher) { w.at += 12 }), 19},
	}) {
		w := newWatcher()
		if got := w.ticksUntil(w.mayClaim, c.news); got != c.ticks {
			t.Errorf("%s: a claim after %d ticks, want %d", name, got, c.ticks)
		}
	}
}

func TestClientsShowThatANodeIsIsolatedL2(t *testing.T) {
	overhears := func(served, repeated int) func(*watcher) {
		return together(atTick(1, hearsService), func(w *watcher) { w.overhear(tick(served), tick(repeated)) })
	}
	for name, c := range (tickCases{
		"a peer's last connection":   {overhears(7, 0), 24},
		"a later one":                {overhears(8, 0), never},
		"and then a client fails":    {overhears(8, 9), 25},
		"a client has failed before": {overhears(8, 8), never},
	}) {
		w := newWatcher()
		if got := w.ticksUntil(w.mayClaim, c.news); got != c.ticks {
			t.Errorf("%s: a claim after %d ticks, want %d", name, got, c.ticks)
		}
	}
}

func newClaimant(reached bool) *watcher {
	w := newWatcher()
	w.ticksUntil(w.mayClaim, atTick(1, kernelReplies))
	w.announce(w.now(), true)
	w.own.reached = reached
	return w
}

func TestANoticeHasNoBreakL4(t *testing.T) {
	for name, c := range (tickCases{
		"steady":             {silence, 13},
		"a late step":        {atTick(20, func(w *watcher) { w.at++ }), 12},
		"a later step":       {atTick(20, func(w *watcher) { w.at += 2 }), 13},
		"only such steps":    {func(w *watcher) { w.at += 2 }, 11},
		"a stall of a lease": {atTick(25, func(w *watcher) { w.at += 5 }), 20},
	}) {
		w := newClaimant(false)
		begins := func(now time.Time) bool {
			return w.asClaimant(now, claimant{mayBegin: true}, false).next() == renewClaim
		}
		if got := w.ticksUntil(begins, c.news); got != c.ticks {
			t.Errorf("%s: it begins after %d ticks, want %d", name, got, c.ticks)
		}
	}
	short := lastNodeMonitor{lease: 60 * time.Millisecond, interval: 10 * time.Millisecond}
	long := lastNodeMonitor{lease: 6 * time.Second, interval: time.Second}
	if short.noticePeriod() != 600*time.Millisecond || short.quietPeriod() != 900*time.Millisecond || long.quietPeriod() != 18*time.Second {
		t.Errorf("other leases have the times %v, %v and %v", short.noticePeriod(), short.quietPeriod(), long.quietPeriod())
	}
}

func TestWhenALastNodeYieldsL7(t *testing.T) {
	serving := standing{claims: true, reached: true, ability: servesAll}
	for name, c := range (tickCases{
		"nothing":                       {silence, never},
		"a peer serves":                 {hearsService, 0},
		"a kernel answers":              {kernelReplies, 1},
		"that of a claimant on guard":   {together(kernelReplies, tells("a", standing{claims: true})), never},
		"which has yielded since":       {together(tells("a", standing{}), atTick(20, together(kernelReplies, tells("a", standing{claims: true})))), never},
		"beside a peer without a claim": {together(kernelReplies, tells("a", standing{})), 1},
		"before its claimant's beacon":  {together(atTick(20, kernelReplies), atTick(21, tells("a", standing{claims: true}))), never},
		"a claimant with a lower id":    {tells("a", serving), 0},
		"one with a higher id":          {tells("c", serving), never},
		"a leader":                      {hearsLeader, 300},
		"a peer has a quorum":           {tells("a", standing{hasQuorum: true}), 300},
		"a leader for a moment":         {atTick(20, hearsLeader), never},
		"its server fails":              {together(tells("c", standing{ability: servesSome}), func(w *watcher) { w.own.ability = unable }), 18},
	}) {
		w := newClaimant(true)
		yields := func(now time.Time) bool { return w.asClaimant(now, claimant{}, false).mustYield }
		if got := w.ticksUntil(yields, c.news); got != c.ticks {
			t.Errorf("%s: it yields after %d ticks, want %d", name, got, c.ticks)
		}
	}
	idle := newClaimant(false)
	if idle.ticksUntil(idle.yields, silence) != never || idle.ticksUntil(idle.yields, hearsLeader) != 0 {
		t.Error("a claim without clients must last until the first sign")
	}
	for committed, want := range map[bool]claimAction{true: replaceClaim, false: yieldClaim} {
		w := newClaimant(true)
		if got := w.asClaimant(w.now(), claimant{begun: true, leased: true, committed: committed}, true).next(); got != want {
			t.Errorf("a grant, committed %v: action %d, want %d", committed, got, want)
		}
	}
}

func TestALastNodeLeavesItsGuardWhileItHearsClientsL7(t *testing.T) {
	w := newClaimant(false)
	clients := func(heard bool) func(*watcher) { return func(w *watcher) { w.hearClients(w.now(), heard) } }
	guards := func(now time.Time) bool { return !w.reachesClients(now) }
	got := [...]int{
		w.ticksUntil(w.reachesClients, clients(false)), w.ticksUntil(w.reachesClients, clients(true)),
		w.ticksUntil(guards, clients(true)), w.ticksUntil(guards, clients(false)),
	}
	if want := [...]int{never, 4, never, 99}; got != want {
		t.Errorf("%v ticks, want %v", got, want)
	}
}

func TestADeafClaimantHoldsNobodyBackForLongL5(t *testing.T) {
	announces, serves := tells("a", standing{claims: true}), tells("a", standing{claims: true, reached: true})
	for name, c := range (tickCases{
		"nobody is heard":            {silence, 16},
		"one of two peers":           {tells("a", standing{}), 16},
		"both":                       {together(tells("a", standing{}), tells("c", standing{})), 1},
		"the second of them":         {tells("c", standing{}), 16},
		"one that serves":            {hearsService, 1},
		"its old beacon":             {atTick(1, hearsService), 16},
		"its next one":               {atTick(2, hearsService), 1},
		"the link comes late":        {atTick(10, func(w *watcher) { w.noteSent(w.now(), false) }), 26},
		"it stays down":              {func(w *watcher) { w.linkDown = true }, 16},
		"a peer claims later":        {together(hearsLeader, func(w *watcher) { tells("a", standing{claims: w.at > 10})(w) }), 27},
		"a claimant has died":        {atTick(11, serves), 26},
		"one has withdrawn":          {together(atTick(11, serves), atTick(20, tells("a", standing{}))), 19},
		"one knows of no quorum":     {announces, never},
		"a deaf one":                 {together(hearsLeader, announces), 17},
		"a deaf one with clients":    {together(hearsLeader, serves), 317},
		"this node claims by itself": {func(w *watcher) { w.announce(w.now(), true) }, never},
	}) {
		w := newWatcher()
		if got := w.ticksUntil(w.mayStart, c.news); got != c.ticks {
			t.Errorf("%s: a lease after %d ticks, want %d", name, got, c.ticks)
		}
	}
}

func TestAnOrdinaryFailoverWaitsForNoLastNodeL5(t *testing.T) {
	w := newWatcher()
	w.wake(tick(0), time.Time{})
	if !w.mayStartServing(tick(0), nil) {
		t.Error("a node waits, although no other one can claim")
	}
	w.wake(tick(100), tick(98))
	if !w.mayStart(tick(100)) {
		t.Error("a node waits, although its lease has just ended")
	}
	w.wake(tick(101), time.Time{})
	if !w.hasQuorum(tick(103)) || w.hasQuorum(tick(104)) {
		t.Error("a lease must show a quorum for L after its end")
	}
}

func TestAStandingMayGrow(t *testing.T) {
	want := standing{claims: true, hasQuorum: true, ability: servesSome, index: 1 << 40}
	if got, ok := decodeStanding(append(want.encode(), 1, 2)); !ok || got != want {
		t.Errorf("read %+v", got)
	}
	if _, ok := decodeStanding(want.encode()[:standingSize-1]); ok {
		t.Error("a short one is read")
	}
}

func TestALastNodeIsOnGuardUntilItServesClientsL7(t *testing.T) {
	hearsClient := func(w *watcher) { w.hearClients(w.now(), true) }
	for name, c := range map[string]struct {
		news   func(*watcher)
		serves bool
	}{
		"no client":                     {silence, false},
		"clients":                       {hearsClient, true},
		"clients of a peer that serves": {together(hearsClient, hearsService), false},
	} {
		w := newWatcher()
		w.ticksUntil(w.mayClaim, silence)
		if !w.guards(w.now()) {
			t.Errorf("%s: the rules of the claim would come before the guard", name)
		}
		w.announce(w.now(), true)
		w.ticksUntil(w.reachesClients, c.news)
		w.noteClaim(w.now(), true)
		if w.own.reached != c.serves || w.guards(w.now()) == c.serves {
			t.Errorf("%s: it has served clients: %v, it is on guard: %v", name, w.own.reached, w.guards(w.now()))
		}
	}
}

func TestALongClaimTakesNoMoreMemoryG6(t *testing.T) {
	w := newWatcher()
	w.ticksUntil(w.mayClaim, tells("a", servingClaim))
	if len(w.claimants) != 1 {
		t.Errorf("%d claimants", len(w.claimants))
	}
}

// The port may have been blocked between the two claims.
func TestTheClientsOfAnEarlierClaimDoNotCountL7(t *testing.T) {
	w := newWatcher()
	w.hearClients(w.now(), true)
	later := w.now().Add(w.maxGap())
	before := w.reachesClients(later)
	w.announce(later, true)
	if after := w.reachesClients(later); !before || after {
		t.Errorf("it reaches clients before the new claim: %t, after it: %t", before, after)
	}
}
