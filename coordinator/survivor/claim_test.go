package survivor

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// longSilence is T of the protocol.
const longSilence = testLease + 4*interval

func ago(d time.Duration) time.Time { return time.Now().Add(-d) }

// lonely is node a of two, which has every reason to claim. The test plays all other parts.
type lonely struct {
	*Survivor
	history *coordtest.History
	store   armedStore
	lease   fakeLease
	ready   notReady
}

type armedStore struct {
	*coordtest.Store
	armed bool
}

func (s *armedStore) Armed() bool { return s.armed }

type notReady map[string]string

func (n notReady) NotReady() (map[string]string, map[string]bool) { return n, nil }

type fakeLease struct {
	Lease
	until   time.Time
	granted bool
}

func (l *fakeLease) Left(now time.Time) time.Duration { return max(l.until.Sub(now), 0) }
func (l *fakeLease) Answers(now time.Time) bool       { return l.Left(now) > 0 }
func (l *fakeLease) GrantWaits(uint64) bool           { return l.granted }
func (l *fakeLease) Revoke() error                    { return l.Claim(time.Time{}) }
func (l *fakeLease) EndClaim()                        {}

func (l *fakeLease) Claim(until time.Time) error {
	l.until = until
	return nil
}

type fakeKernel struct{ Kernel }

func (fakeKernel) AnswerAll(context.Context, *cluster.State) error { return nil }

func (air) SendBeacon([]spec.Address, []byte) error { return nil }

func newLonely(t *testing.T) *lonely {
	l := &lonely{history: coordtest.ShorterLease(t), ready: notReady{}}
	l.history.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossSurvive })
	l.store = armedStore{coordtest.NewStore(l.history), true}
	l.Survivor = New(Config{
		Node: "a", Key: []byte("key"), Timing: protocol.Timing{Lease: testLease, Renew: interval},
		Store: &l.store, Wire: air{}, Lease: &l.lease, Kernel: fakeKernel{}, Ready: l.ready,
		Log: slog.New(slog.DiscardHandler),
	})
	l.seen.Store(&view{state: l.history.State, active: true})
	l.monitor.lastStep = time.Now()
	l.monitor.listeningSince = ago(longSilence)
	l.monitor.finalProbeAt = ago(interval)
	return l
}

func (l *lonely) nothing()    {}
func (l *lonely) hearPeer()   { l.monitor.lastSignOfLife = ago(longSilence - time.Millisecond) }
func (l *lonely) endPair()    { l.PairEnded = func(*cluster.State) bool { return true } }
func (l *lonely) standAside() { l.stoodAside = time.Now() }

func (l *lonely) peerReachesClients() {
	l.able, l.guarded = true, true
	l.monitor.alone.reach = reachNone
	l.monitor.hearReach(time.Now(), mark{}, reachNow)
}

func TestWhatPreventsAClaimS7S8S15S18(t *testing.T) {
	for name, obstacle := range map[string]func(*lonely){
		"it leads":                   func(l *lonely) { l.store.Lead.Self = true },
		"beacons never came through": func(l *lonely) { l.store.armed = false },
		"it has a lease":             func(l *lonely) { l.lease.until = time.Now().Add(interval) },
		"it cannot serve":            func(l *lonely) { l.ready["web"] = "its check fails" },
		"its loop has stood still":   func(l *lonely) { l.monitor.lastStep = ago(3 * interval) },
		"the peer's kernel answers":  func(l *lonely) { l.monitor.hearKernel(time.Now()) },
		"the last probe is too new":  func(l *lonely) { l.monitor.finalProbeAt = ago(interval / 2) },
		"the silence is too short":   (*lonely).hearPeer,
		"the pair has ended":         (*lonely).endPair,
		"the peer reaches clients":   (*lonely).peerReachesClients,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLonely(t)
			if !l.mayClaim(time.Now()) {
				t.Fatal("no claim without an obstacle")
			}
			obstacle(l)
			if l.mayClaim(time.Now()) {
				t.Errorf("it may claim although %s", name)
			}
		})
	}
}

func TestWhatPreventsAFirstLeaseS9(t *testing.T) {
	for name, obstacle := range map[string]func(*lonely){
		"it claims":                      func(l *lonely) { l.setClaiming(true) },
		"it has given way":               func(l *lonely) { l.monitor.alone.commits = true },
		"it stands aside":                (*lonely).standAside,
		"the peer may be about to claim": (*lonely).hearPeer,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLonely(t)
			if !l.MayBegin() {
				t.Fatal("no lease without an obstacle")
			}
			obstacle(l)
			if l.MayBegin() {
				t.Errorf("it may take a lease although %s", name)
			}
			l.history.Join("c", 1)
			if !l.MayBegin() {
				t.Errorf("%s: one of three nodes may take no lease", name)
			}
		})
	}
}

func TestAClaimIsJudgedBeforeEachRenewalS12S13(t *testing.T) {
	const whole = testLease * 9 / 10
	granted := func(l *lonely) { l.lease.granted = true }
	entered := func(l *lonely) { l.history.Die("b") }
	both := func(l *lonely) {
		entered(l)
		granted(l)
	}
	for name, c := range map[string]struct {
		servedFor time.Duration
		happens   func(*lonely)
		claims    bool
		lease     time.Duration
	}{
		"it begins":                   {0, (*lonely).nothing, true, whole},
		"it begins again at once":     {0, func(l *lonely) { l.renewedAt = time.Now() }, true, whole},
		"the peer is heard before":    {0, (*lonely).hearPeer, false, 0},
		"no renewal is due":           {interval / 2, (*lonely).nothing, true, whole - interval/2},
		"a renewal is due":            {interval, (*lonely).nothing, true, whole},
		"its lease has expired":       {testLease, (*lonely).nothing, false, 0},
		"the peer serves":             {interval, func(l *lonely) { l.monitor.peerServesAt = time.Now() }, false, 0},
		"the peer reaches clients":    {interval, (*lonely).peerReachesClients, false, 0},
		"it stands aside":             {interval, (*lonely).standAside, false, 0},
		"the pair has ended":          {interval, (*lonely).endPair, false, 0},
		"a grant without the entry":   {interval, granted, true, whole},
		"the entry without a grant":   {interval, entered, true, whole},
		"the leader takes over again": {interval, both, false, whole - interval},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLonely(t)
			l.setClaiming(true)
			began := time.Now()
			if c.servedFor > 0 {
				l.goOn(t.Context(), began)
				time.Sleep(c.servedFor)
			}
			c.happens(l)
			l.goOn(t.Context(), time.Now())
			if left := l.lease.Left(time.Now()); l.claims() != c.claims || left != c.lease {
				t.Errorf("%s: claims %v with a lease of %v, want %v and %v", name, l.claims(), left, c.claims, c.lease)
			}
			if c.claims && !l.since.Equal(began) {
				t.Errorf("%s: the claim counts from %v, want %v", name, l.since, began)
			}
		})
	}
}
