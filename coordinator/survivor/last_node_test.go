package survivor

import (
	"context"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// remnant is node a of three with quorum_loss: last_node. It plays its own network and kernel.
type remnant struct {
	*Survivor
	history *coordtest.History
	store   remnantStore
	lease   claimSteps
	ready   notReady
	site    site
}

type remnantStore struct {
	armedStore
	leaderHeard time.Time
}

func (s *remnantStore) SetArmed(armed bool) error { s.armed = armed; return nil }
func (s *remnantStore) LeaderHeard() time.Time    { return s.leaderHeard }
func (s *remnantStore) Servers() []cluster.Server { return fiveVoters }

type site struct {
	air
	fakeKernel
	heard                            map[string]bool
	clients, kernel, probed, guarded bool
	overheard                        time.Time
	reads                            func() // may be nil
}

func (s *site) Poll() {
	if s.reads != nil {
		s.reads()
	}
}

func (s *site) SendStanding([]spec.Address) error         { return nil }
func (s *site) HeardLately(server string) bool            { return s.heard[server] }
func (s *site) Overheard() (served, repeated time.Time)   { return s.overheard, repeated }
func (s *site) OrdinaryLeaseEnd() time.Time               { return time.Time{} }
func (s *site) ServerID() string                          { return "a" }
func (s *site) AskKernel([]spec.Address) error            { s.probed = true; return nil }
func (s *site) KernelAnswered() bool                      { return s.probed && s.kernel }
func (s *site) WatchClients([]spec.Address) (bool, error) { return s.clients, nil }
func (s *site) Guard(on, _, _ bool)                       { s.guarded = on }
func (s *site) Held() <-chan struct{}                     { return nil }

func newRemnant(t *testing.T) *remnant {
	r := &remnant{history: coordtest.NewHistory(t), ready: notReady{}}
	for _, name := range []string{"a", "b", "c"} {
		r.history.Must(cluster.Command{Join: &cluster.Join{Name: name, ServerID: name, Weight: 1}})
	}
	for _, name := range []string{"web", "mail", "db"} {
		r.history.Define(name, 4)
		if name != "db" {
			r.history.Change(name, func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossLastNode })
		}
	}
	r.store.armedStore = armedStore{coordtest.NewStore(r.history), true}
	r.Survivor = New(Config{
		Node: "a", Timing: protocol.Timing{Lease: testLease, Renew: interval}, Store: &r.store, Wire: &r.site, Kernel: &r.site,
		Neighbours: &r.site, Lease: &r.lease, Ready: r.ready, Log: slog.New(slog.DiscardHandler),
	})
	return r
}

func (r *remnant) run(length time.Duration, news func(*remnant)) {
	for end := time.Now().Add(length); time.Now().Before(end); {
		news(r)
		r.seen.Store(&view{state: r.history.State, last: true})
		time.Sleep(r.stepAsLastNode(context.Background()))
	}
}

func (r *remnant) nothing() {}

func TestALastNodeGoesByAllItsFactsL1L2(t *testing.T) {
	for name, obstacle := range map[string]func(*remnant){
		"":                      (*remnant).nothing,
		"it is not armed":       func(r *remnant) { r.store.armed = false },
		"it leads":              func(r *remnant) { r.store.Lead.Self = true },
		"it hears a leader":     func(r *remnant) { r.store.leaderHeard = time.Now() },
		"a kernel answers":      func(r *remnant) { r.site.kernel = true },
		"a peer serves":         func(r *remnant) { r.HearStanding("b", nil) },
		"clients are served":    func(r *remnant) { r.site.overheard = time.Now() },
		"it is offered a lease": func(r *remnant) { r.MayBegin() },
		"its servers fail":      func(r *remnant) { r.ready["web"], r.ready["mail"] = "no answer", "no answer" },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRemnant(t)
			r.run(2*time.Second, obstacle)
			told, _ := decodeStanding(r.Standing(true))
			if want := name == ""; r.lease.Answers(time.Now()) != want || told.begun != want || r.site.guarded != want {
				t.Errorf("%q: lease until %v, standing %+v, on guard: %v", name, r.lease.until, told, r.site.guarded)
			}
		})
	}
}

func TestOnlyAClaimWithClientsIsForTheLogL6L7(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemnant(t)
		want := func(what string, guarded, reached bool) {
			if r.site.guarded != guarded || r.ServesAsLastNode() != reached {
				t.Errorf("%s: on guard: %v, for the log: %v", what, r.site.guarded, r.ServesAsLastNode())
			}
		}
		r.site.clients = true
		r.run(1500*time.Millisecond, (*remnant).nothing)
		want("during the notice", true, false)
		r.run(time.Second, (*remnant).nothing)
		want("with clients", false, true)
		r.site.clients = false
		r.run(6*time.Second, (*remnant).nothing)
		want("after them", true, true)
		r.lease.granted = true
		r.run(interval, func(r *remnant) { r.store.leaderHeard = time.Now() })
		want("after a grant", false, false)
	})
}

func TestWhatALastNodeCanServeL3(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*remnant)
		want  ability
	}{
		"all":                  {(*remnant).nothing, servesAll},
		"not a fenced service": {func(r *remnant) { r.ready["db"] = "no answer" }, servesAll},
		"not one of two":       {func(r *remnant) { r.ready["mail"] = "no answer" }, servesSome},
		"its clients fail":     {func(r *remnant) { r.Failing = func() bool { return true } }, servesSome},
		"it is not armed":      {func(r *remnant) { r.store.armed = false }, unable},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRemnant(t)
			r.run(2*time.Second, c.fault)
			if told, _ := decodeStanding(r.Standing(false)); told.ability != c.want || told.index != r.history.State.Index {
				t.Errorf("%s: %+v", name, told)
			}
		})
	}
}

func TestANodeTellsThatItHoldsBackL5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemnant(t)
		if r.MayBegin() || !r.HoldsBack() {
			t.Error("it serves before it has listened")
		}
		if told, _ := decodeStanding(r.Standing(false)); !told.hasQuorum || r.Standing(true) != nil {
			t.Errorf("it tells %+v, and with a lease %v", told, r.Standing(true))
		}
		r.run(testLease, func(r *remnant) {
			r.HearStanding("b", standing{}.encode())
			r.HearStanding("c", standing{}.encode())
		})
		if !r.MayBegin() || r.HoldsBack() || r.HeardClaim() {
			t.Error("it waits, although no peer claims")
		}
		r.HearStanding("c", standing{claims: true}.encode())
		if r.MayBegin() || r.LastNode() != "" {
			t.Error("an announcement must hold it back, and serves nobody")
		}
		r.HearStanding("c", standing{claims: true, begun: true, reached: true}.encode())
		if r.MayBegin() || !r.HeardClaim() || r.LastNode() != "c" {
			t.Error("it ignores a claim")
		}
	})
}

func TestOneOfTwoMakesNoClaimBesideALastNodeL5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLonely(t)
		l.Neighbours = &site{}
		if !l.mayClaim(time.Now()) {
			t.Error("no claim without an obstacle")
		}
		l.HearStanding("c", standing{claims: true}.encode())
		if l.mayClaim(time.Now()) {
			t.Error("a claim beside another one")
		}
	})
}

func TestOnlyBeaconsOfAllServingPeersArmALastNodeS7(t *testing.T) {
	for name, c := range map[string]struct {
		heard         map[string]bool
		dead          []string
		length        time.Duration
		before, after bool
	}{
		"all are heard":        {map[string]bool{"b": true, "c": true}, nil, time.Second, false, true},
		"one is not":           {map[string]bool{"b": true}, nil, time.Second, false, false},
		"for a moment":         {map[string]bool{"b": true}, nil, 4 * time.Second, true, true},
		"for long":             {map[string]bool{"b": true}, nil, 6 * time.Second, true, false},
		"because it is dead":   {map[string]bool{"b": true}, []string{"c"}, time.Second, false, true},
		"all are dead":         {nil, []string{"b", "c"}, 6 * time.Second, true, true},
		"and were never heard": {nil, []string{"b", "c"}, 6 * time.Second, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRemnant(t)
			for _, node := range c.dead {
				r.history.Die(node)
			}
			r.site.heard, r.store.armed, r.allHeard = c.heard, c.before, time.Now()
			r.seen.Store(&view{state: r.history.State, last: true})
			for range c.length / time.Second {
				r.armAsLastNode(time.Now())
				synctest.Wait()
				time.Sleep(time.Second)
			}
			if r.store.armed != c.after {
				t.Errorf("%s: armed is %v", name, r.store.armed)
			}
		})
	}
}

func TestALastNodeIsAloneUntilAPeerServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemnant(t)
		want := func(what string, alone, reclaims bool) {
			if r.Alone() != alone || r.Reclaims() != reclaims {
				t.Errorf("%s: alone: %v, reclaims: %v", what, r.Alone(), r.Reclaims())
			}
		}
		r.run(interval, (*remnant).nothing)
		want("at its start", false, false)
		r.run(2*time.Second, (*remnant).nothing)
		want("in its claim", true, false)
		time.Sleep(time.Second)
		r.run(interval, (*remnant).nothing)
		want("after a stall", true, true)
		r.run(interval, func(r *remnant) { r.HearStanding("b", nil) })
		want("beside a peer", false, false)
	})
}

func TestSilenceWithAnotherCauseDisarmsNoLastNodeS7(t *testing.T) {
	each := func(change func(*cluster.Node)) func(*remnant) {
		return func(r *remnant) {
			for _, n := range r.history.State.Rivals("a") {
				change(&n)
				r.history.State.Nodes[n.Name] = n
			}
		}
	}
	for name, c := range map[string]struct {
		cause     func(*remnant)
		before    bool
		claimants int
	}{
		"the peers restart":       {each(func(n *cluster.Node) { n.RestartLease = time.Minute }), true, 2},
		"they are witnesses":      {each(func(n *cluster.Node) { n.Witness = true }), false, 0},
		"this node was just away": {func(r *remnant) { r.leaseless = time.Now() }, true, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRemnant(t)
			r.store.armed = c.before
			c.cause(r)
			r.seen.Store(&view{state: r.history.State, last: true})
			r.armAsLastNode(time.Now())
			synctest.Wait()
			if !r.store.armed || len(r.possibleClaimants()) != c.claimants {
				t.Errorf("%s: armed is %v, and it listens for %q", name, r.store.armed, r.possibleClaimants())
			}
		})
	}
}

// The next node may have taken over meanwhile, and would yield to it.
func TestAnExpiredClaimTellsOfNoClientsL7(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemnant(t)
		r.site.clients = true
		r.run(2*time.Second, (*remnant).nothing)
		for _, leased := range []bool{true, false} {
			if told, _ := decodeStanding(r.Standing(leased)); !told.claims || told.begun != leased || told.reached != leased {
				t.Errorf("with a lease: %v, it tells %+v", leased, told)
			}
		}
	})
}

func TestALastNodeShowsNoTakeoverOfOtherServices(t *testing.T) {
	h := newRemnant(t).history
	h.Replan()
	before := h.Counts("db")
	h.State = entered(h.State, "a")
	if h.Counts("web")["a"] != 4 || !maps.Equal(h.Counts("db"), before) {
		t.Errorf("web: %v, db: %v", h.Counts("web"), h.Counts("db"))
	}
}

// A full socket drops the newest beacons, which may tell of a claim.
func TestBeaconsThatHaveWaitedThroughAStallProveNothingL5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemnant(t)
		r.site.reads = func() {
			time.Sleep(interval)
			r.HearStanding("b", nil)
		}
		if r.MayBegin() {
			t.Error("a slow reading makes an old beacon count")
		}
		if !r.MayBegin() {
			t.Error("the next beacon does not count")
		}
	})
}

// It would stand aside for a peer that returns, and nobody would serve meanwhile.
func TestAnEarlierFaultDoesNotCountAgainstANewClaimL3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRemnant(t)
		r.failedAt = time.Now()
		r.run(2*time.Second, (*remnant).nothing)
		told, _ := decodeStanding(r.Standing(true))
		if !told.begun || told.ability != servesAll {
			t.Errorf("it tells %+v", told)
		}
	})
}

func TestAPeerCountsAsAClaimantUntilItHasALeaseG6(t *testing.T) {
	r := newRemnant(t)
	served := standing{claims: true, reached: true}.encode()
	r.HearStanding("c", served)
	for i, step := range []struct {
		part []byte
		want bool
	}{{standing{claims: true}.encode(), false}, {served, true}, {served, true}, {standing{}.encode(), true}, {nil, false}} {
		r.HearStanding("b", step.part)
		if r.HasClaimed("b") != step.want || !r.HasClaimed("c") || len(r.minority.claimants) > 2 {
			t.Errorf("step %d: the claimants are %v", i, r.minority.claimants)
		}
	}
}
