package switchover

import (
	"testing"
	"testing/synctest"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestAPostBeginsWithWhatTheKernelHasO2(t *testing.T) {
	bucket := hashmode.Range(0, 0)
	now := turn{opened: Installed{Open: map[string]hashmode.Set{"open": bucket}}}
	now.opened.Ruleset.Services = []spec.Service{{Name: "draining", Draining: bucket}, {Name: "standby"}}
	expect(t, "open", now.firstPlace("open"), place{stage: serving, holds: true})
	expect(t, "draining", now.firstPlace("draining"), place{stage: closed, holds: true})
	expect(t, "standby", now.firstPlace("standby"), place{stage: reset})
}

// entering returns the post db after the kernel has taken a new place.
func entering(p post, now place, leased bool) *post {
	ps := posts{all: map[string]*post{"db": &p}}
	ps.enter(map[string]place{"db": now}, turn{leased: leased, state: cluster.NewState()})
	return &p
}

func TestTheRoleFollowsTheKernelR3R6(t *testing.T) {
	unknown, isActive, standby := duty{}, duty{true, 1}, duty{false, 1}
	stops := duty{false, 2}
	open := place{stage: serving, holds: true, patience: time.Second}
	silent := place{stage: serving, patience: time.Second}
	opening := place{stage: reset, wanted: true, patience: time.Second}
	shut := place{stage: closed, holds: true, patience: time.Second}
	for name, c := range map[string]struct {
		was, want      duty
		now            place
		leased, lapsed bool
	}{
		"it opens":                    {was: standby, now: open, leased: true, want: duty{true, 2}},
		"it stays open":               {was: isActive, now: open, leased: true, want: isActive},
		"it closes":                   {was: isActive, now: shut, leased: true, want: stops},
		"it closes without a lease":   {was: isActive, now: shut, want: stops},
		"its lease ends":              {was: isActive, now: silent, want: isActive, lapsed: true},
		"and there is no role_by":     {was: isActive, now: place{stage: serving}, want: stops},
		"it would open with a lease":  {was: standby, now: silent, want: standby},
		"its agent starts as standby": {was: unknown, now: shut, leased: true, want: standby},
		"it starts without a lease":   {was: unknown, now: shut, want: unknown, lapsed: true},
		"it starts, and is to open":   {was: unknown, now: opening, leased: true, want: unknown, lapsed: true},
		"it is cut, and is to open":   {was: isActive, now: opening, leased: true, want: stops},
	} {
		p := entering(post{role: c.was}, c.now, c.leased)
		expect(t, name, p.role, c.want)
		expect(t, name+": its server runs on for a while", !p.lapsed.IsZero(), c.lapsed)
	}
}

func TestALapseCountsFromItsBeginningR6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := post{place: place{patience: time.Minute}}
		p.lapse()
		time.Sleep(time.Second)
		p.lapse()
		expect(t, "without a lease for", time.Since(p.lapsed), time.Second)
	})
}

func TestWhatAPostRemembersO2O11(t *testing.T) {
	open, shut := place{stage: serving, holds: true}, place{stage: closed}
	fresh := post{place: place{stage: reset, gone: true}}
	expect(t, "resets that end during the write", entering(post{place: place{stage: reset}}, shut, true).stage, reset)
	expect(t, "a new post has reset nothing", entering(fresh, shut, true).stage, closed)
	expect(t, "a cut that comes during the write", entering(post{outdated: true}, open, true).outdated, true)

	inherited := entering(fresh, open, true)
	expect(t, "the last process has started the server", inherited.repeats, true)
	expect(t, "until it is stopped", entering(*inherited, shut, true).repeats, false)
	expect(t, "a standby has not", entering(post{place: place{stage: idle}}, open, true).repeats, false)
	expect(t, "nor a closed post", entering(fresh, place{stage: closed, patience: time.Second}, false).repeats, false)
}

func TestAServerStopsWithItsPostUnlessAllNodesServe(t *testing.T) {
	allActive := func(c *roleCase) { c.db.Active = "" }
	for name, c := range map[string]struct {
		service string
		steps   steps
		want    duty
	}{
		"the service is removed": {"removed", nil, duty{false, 2}},
		"the ruleset lacks it":   {"db", nil, duty{false, 2}},
		"all nodes are active":   {"db", steps{allActive}, duty{}},
	} {
		p := &post{role: duty{true, 1}}
		ps := posts{all: map[string]*post{c.service: p}}
		ps.enter(map[string]place{}, c.steps.build(t).turn())
		expect(t, name, p.role, c.want)
	}
}

func TestOnlyANodeWithALeaseHasTheAddressO1R2(t *testing.T) {
	for _, left := range []time.Duration{0, time.Hour} {
		built := steps{}.build(t)
		a := built.node
		built.applier.leaseLeft = left
		a.posts.post("db").place = place{stage: idle}
		db := spec.Service{Name: "db", Single: true, Own: hashmode.Range(0, 0)}
		rs, _ := a.Over(built.state, spec.Ruleset{Services: []spec.Service{db}}, Installed{})
		expect(t, "the address is absent", rs.Services[0].Absent, left == 0)
	}
}
