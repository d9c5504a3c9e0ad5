package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/plan"
	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// someDamping is the damping of the tests.
func someDamping() plan.Damping {
	return plan.Damping{Probation: 5 * time.Second, Round: time.Second, MovesPerRound: 8}
}

// A hundred changes of health per second on each of four nodes, for a minute,
// and two nodes die meanwhile: no node is lost to the service more than five
// times (the sixth could come 75 s after the first at the earliest), no bucket
// moves more often for evenness than the damping allows, and a death takes no
// longer than without all that. In the last run the fifth node flaps, too. Then
// there is no probation, and only one change per node and lease is committed.
func TestHealthThatFlapsMovesLittleAndDelaysNoFailover(t *testing.T) {
	for _, seed := range testenv.Repeats[uint64](0, 1, 2, 3) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := perform(t, 5, 64, someDamping())
				defer p.stop()
				dice := seeded(seed)
				time.Sleep(startGrace*p.timing.Lease + 5*time.Second)
				began := len(p.logged())
				die := map[int]string{2000: "b", 4000: "c"}
				steady, mostLosses, mostChanges := "e", 5, 60
				if seed == 3 {
					steady, mostLosses, mostChanges = "", int(time.Minute/p.timing.Lease)/2, 5*int(time.Minute/p.timing.Lease)
				}
				for i := range 6000 {
					for _, name := range p.names() {
						p.setIll(name, "web", name != steady && dice.IntN(2) == 0)
					}
					if name := die[i]; name != "" {
						p.kill(name)
					}
					time.Sleep(10 * time.Millisecond)
				}
				p.checkDeaths("b", "c")
				p.checkPace()
				p.checkCalm()
				for name, n := range losses(p.logged()[began:]) {
					if n > mostLosses {
						t.Errorf("%s was lost to the service %d times in a minute", name, n)
					}
				}
				changes := 0
				for _, e := range p.logged()[began:] {
					if e.command.SetReadiness != nil {
						changes++
					}
				}
				if changes == 0 || changes > mostChanges {
					t.Errorf("%d changes of health were committed", changes)
				}
				t.Logf("%d changes of health committed, losses %v", changes, losses(p.logged()[began:]))
			})
		})
	}
}

// checkDeaths demands that each of the nodes was judged no later than by its
// lease, and that its buckets had a living owner at once.
func (p *troupe) checkDeaths(names ...string) {
	p.t.Helper()
	judged := map[string]bool{}
	for _, e := range p.logged() {
		if e.command.NodeDead == nil {
			continue
		}
		name := e.command.NodeDead.Node
		judged[name] = true
		// Two steps of the leader, and the time of a probe.
		limit := p.timing.DeadAfter(p.timing.Lease) + p.timing.Renew + p.timing.Gather
		if took := e.at.Sub(p.players[name].renewed); took > limit {
			p.t.Errorf("%s was judged %v after its last renewal, more than %v", name, took, limit)
		}
		if took := p.inherited(name, e.at); took > 3*p.timing.Renew {
			p.t.Errorf("the buckets of %s waited %v for an owner", name, took)
		}
	}
	for _, name := range names {
		if !judged[name] {
			p.t.Errorf("%s was not judged", name)
		}
	}
}

// inherited is how long after its death the last bucket of a node had another
// owner. With nobody who serves, that takes the next renewal of one who does.
func (p *troupe) inherited(name string, death time.Time) time.Duration {
	for _, e := range p.logged() {
		owns := e.after.Services["web"].Map.Any(func(s cluster.Slot) bool { return s.Owner == name })
		if !e.at.Before(death) && !owns {
			return e.at.Sub(death)
		}
	}
	return time.Hour
}

// Nodes die, come back and fall ill at random: no round moves more than it
// may, nothing is evened out in the middle of a failure, and no bucket waits.
func TestRandomHistoriesKeepThePace(t *testing.T) {
	for _, seed := range testenv.Repeats[uint64](0, 1, 2, 3, 4, 5, 6, 7) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := perform(t, 5, 64, someDamping())
				defer p.stop()
				dice := seeded(seed)
				time.Sleep(startGrace * p.timing.Lease)
				for range 60 {
					name := p.names()[1+dice.IntN(4)]
					switch dice.IntN(4) {
					case 0:
						if p.living() > 2 {
							p.kill(name)
						}
					case 1, 2:
						p.revive(name)
					default:
						p.setIll(name, "web", dice.IntN(3) == 0)
					}
					time.Sleep(time.Duration(dice.IntN(8000)) * time.Millisecond)
					time.Sleep(3 * p.timing.Lease)
					p.checkOwners()
				}
				p.checkPace()
				p.checkCalm()
				if len(evenings(p.logged())) == 0 {
					t.Error("nothing was ever evened out: the test shows nothing")
				}
			})
		})
	}
}

// living counts the nodes that live, the leader among them.
func (p *troupe) living() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 1
	for _, me := range p.players {
		if me.alive {
			n++
		}
	}
	return n
}

// A node that fails again and again is kept out twice as long each time, and
// the status says until when. Good conduct has it forgotten.
func TestNodeThatFlapsIsKeptOutLongerEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := perform(t, 3, 30, someDamping())
		defer p.stop()
		time.Sleep(startGrace*p.timing.Lease + 5*time.Second)
		for i, hold := range []time.Duration{5, 10, 20} {
			hold *= time.Second
			p.kill("b")
			time.Sleep(time.Second)
			if n := p.statusOf("b"); n.State != api.StateFailed {
				t.Errorf("failure %d: it is %s", i+1, n.State)
			}
			p.checkOwners()
			p.revive("b")
			came := time.Now()
			time.Sleep(500 * time.Millisecond)
			s := p.c.server.Reporter.Status(t.Context())
			n, share := s.Nodes[1], s.Services[0].Nodes[1]
			if left := time.Duration(n.HeldMS) * time.Millisecond; left < hold-time.Second || left > hold {
				t.Errorf("failure %d: held for %v more, not for %v", i+1, left, hold)
			}
			until, err := time.Parse(time.RFC3339, n.HeldUntil)
			if err != nil || until.Sub(came.Add(hold)).Abs() > time.Second {
				t.Errorf("failure %d: held until %q, %v, not %v", i+1, n.HeldUntil, err, came.Add(hold))
			}
			if n.State != api.StateIn || !n.Alive || n.Losses != i+1 {
				t.Errorf("failure %d: it is back as %+v", i+1, n)
			}
			why := "it came back after " + []string{"a recent failure", "2 recent failures", "3 recent failures"}[i]
			if share.HeldUntil != n.HeldUntil || share.Why != why || share.Own != "" {
				t.Errorf("failure %d: share %+v", i+1, share)
			}
			p.hasBuckets("b", false)
			time.Sleep(hold - time.Second)
			p.hasBuckets("b", false)
			time.Sleep(time.Second + 5*time.Second) // and some rounds
			p.owns("b", 10)
		}
		d := someDamping()
		time.Sleep(d.ForgetFailureAfter(3) + d.ForgetFailureAfter(2) + d.ForgetFailureAfter(1) + 10*time.Second)
		if n := p.Store.State().Nodes["b"]; n.Failures != nil {
			t.Errorf("losses are not forgotten: %v", n.Failures)
		}
	})
}

// statusOf is what the status says of a node.
func (p *troupe) statusOf(name string) api.NodeStatus {
	return p.c.server.Reporter.Status(p.t.Context()).Nodes[slices.Index(p.names(), name)]
}

func (p *troupe) bucketsOf(name string) hashmode.Set {
	m := p.Store.State().Services["web"].Map
	return m.Where(m.Buckets(), func(s cluster.Slot) bool { return s.Owner == name })
}

// hasBuckets demands that a node has buckets, or none.
func (p *troupe) hasBuckets(name string, some bool) {
	p.t.Helper()
	if has := p.bucketsOf(name).Len(); has > 0 != some {
		p.t.Errorf("%s has %d buckets", name, has)
	}
}

func TestOperatorBringsAHeldNodeIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := perform(t, 3, 30, someDamping())
		defer p.stop()
		time.Sleep(startGrace*p.timing.Lease + 5*time.Second)
		p.kill("b")
		time.Sleep(time.Second)
		p.revive("b")
		time.Sleep(2 * time.Second)
		p.hasBuckets("b", false)
		_, err := p.c.server.SetOut(t.Context(), api.WishRequest{Node: "b"})
		require.NoError(t, err)
		time.Sleep(time.Second)
		p.hasBuckets("b", true)
		if n := p.statusOf("b"); n.Losses != 0 || n.HeldUntil != "" {
			t.Errorf("its failure is not forgotten: %+v", n)
		}
	})
}

// A node that comes in gets its share a few buckets at a time. It has the buckets that it prefers, as it had before.
func TestSharesAreEvenedOutInRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const share = 40
		d := someDamping()
		rounds := share / d.MovesPerRound
		p := perform(t, 3, 3*share, d)
		defer p.stop()
		preferred := hashmode.Range(70, 89)
		hasPreferred := func() bool { return preferred.Within(p.bucketsOf("a")) }
		setOut := func(out bool) {
			_, err := p.c.server.SetOut(t.Context(), api.WishRequest{Node: "a", Out: out})
			require.NoError(t, err)
		}
		if hasPreferred() {
			t.Fatal("it has these buckets anyway: the test shows nothing")
		}
		p.c.node.setPrefer(map[string]string{"web": preferred.String()})
		time.Sleep(startGrace*p.timing.Lease + 10*d.Round)
		if !hasPreferred() {
			t.Errorf("it prefers %v, and has %v", preferred, p.bucketsOf("a"))
		}
		setOut(true)
		time.Sleep(2 * d.Round)
		p.owns("a", 0)
		setOut(false)
		time.Sleep(d.Round / 2)
		for round := 1; round <= rounds; round++ {
			p.owns("a", round*d.MovesPerRound)
			time.Sleep(d.Round)
		}
		p.owns("a", share)
		if !hasPreferred() {
			t.Errorf("it prefers %v, and has %v after its return", preferred, p.bucketsOf("a"))
		}
		p.checkPace()
	})
}

// Nodes that form a cluster need not prove themselves, a later one must.
func TestFormationDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 30)
		p := performWith(t, h, someDamping(), func(hashmode.Bucket) float64 { return 0 })
		defer p.stop()
		time.Sleep(2 * time.Second)
		p.join("b")
		time.Sleep(time.Second)
		p.hasBuckets("b", true)
		if p.Store.State().Formed {
			t.Fatal("formed though a node has just come")
		}
		time.Sleep(6 * time.Second)
		if !p.Store.State().Formed {
			t.Fatal("not formed")
		}
		p.join("c")
		time.Sleep(4 * time.Second)
		p.hasBuckets("c", false)
		time.Sleep(4 * time.Second)
		p.hasBuckets("c", true)
	})
}

// While nodes keep joining a large new cluster, no bucket moves. Then one plan evens the shares out.
func TestALargeClusterFormsWithOnePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 30)
		p := performWith(t, h, someDamping(), func(hashmode.Bucket) float64 { return 0 })
		defer p.stop()
		for _, name := range []string{"b", "c", "d", "e", "f"} {
			time.Sleep(800 * time.Millisecond)
			p.join(name)
		}
		time.Sleep(800 * time.Millisecond)
		p.hasBuckets("c", true)
		p.hasBuckets("d", false)
		time.Sleep(time.Second)
		p.hasBuckets("d", true)
		p.hasBuckets("f", true)
	})
}

// Each join takes longer than the one before, because all nodes apply it.
func TestSlowJoinsOfALargeClusterShareOnePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 64)
		p := performWith(t, h, someDamping(), func(hashmode.Bucket) float64 { return 0 })
		defer p.stop()
		for i := 2; i <= 32; i++ {
			p.join(fmt.Sprint("n", i))
			time.Sleep(200*time.Millisecond + time.Duration(i)*40*time.Millisecond)
		}
		p.hasBuckets("n4", false)
		time.Sleep(time.Second)
		p.hasBuckets("n4", true)
		p.hasBuckets("n32", true)
	})
}

// Without probations, too, the nodes of a new cluster get their shares at once.
func TestFormationWithoutProbations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 30)
		d := someDamping()
		d.Probation = 0
		p := performWith(t, h, d, func(hashmode.Bucket) float64 { return 0 })
		defer p.stop()
		time.Sleep(500 * time.Millisecond)
		p.join("b")
		time.Sleep(300 * time.Millisecond)
		p.hasBuckets("b", true)
	})
}

// A service whose nodes were all ill has the first that is well at once, and a
// dead owner's buckets do not wait for anybody to prove himself.
func TestNoBucketWaitsForProbation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := perform(t, 3, 30, someDamping())
		defer p.stop()
		time.Sleep(startGrace*p.timing.Lease + 5*time.Second)
		for _, name := range []string{"a", "b", "c"} {
			p.setIll(name, "web", true)
		}
		p.c.node.holder.RenewNow()
		time.Sleep(time.Second)
		p.setIll("b", "web", false)
		time.Sleep(200 * time.Millisecond)
		p.owns("b", 30)
		// b is ill again, and c, which was lost but once, is well: at once, too.
		p.setIll("b", "web", true)
		time.Sleep(200 * time.Millisecond)
		p.setIll("c", "web", false)
		time.Sleep(200 * time.Millisecond)
		p.owns("c", 30)
		// Both have flapped now. That costs nothing while no other node is ready.
		p.setIll("c", "web", true)
		time.Sleep(400 * time.Millisecond)
		p.setIll("b", "web", false)
		time.Sleep(400 * time.Millisecond)
		p.owns("b", 30)
		p.setIll("c", "web", false)
		time.Sleep(2 * time.Second)
		if p.Store.State().Nodes["c"].Serves("web") {
			t.Error("a node that flaps serves again before its time")
		}
		// The death of b gives them to c, held or not.
		p.kill("b")
		time.Sleep(p.timing.DeadAfter(p.timing.Lease) + 4*p.timing.Renew)
		p.owns("c", 30)
	})
}

// A node falls silent while shares are being evened out: that stops at once.
func TestNothingIsEvenedOutWhileANodeIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := plan.Damping{Probation: 5 * time.Second, Round: 20 * time.Millisecond, MovesPerRound: 1}
		p := perform(t, 3, 900, d)
		defer p.stop()
		time.Sleep(startGrace*p.timing.Lease + 5*time.Second)
		p.join("d")
		_, err := p.c.server.SetOut(t.Context(), api.WishRequest{Node: "d"})
		require.NoError(t, err)
		time.Sleep(500 * time.Millisecond)
		p.kill("c")
		died := time.Now()
		time.Sleep(5 * time.Second)
		before, deadline := 0, died.Add(p.timing.Lease/2+2*p.timing.Renew)
		var death time.Time
		for _, e := range p.logged() {
			if e.command.NodeDead != nil {
				death = e.at
			}
			switch n := len(evenings([]entry{e})); {
			case e.at.Before(deadline):
				before += n
			case death.IsZero() && n > 0:
				t.Errorf("%d buckets moved %v after c fell silent", n, e.at.Sub(died))
			}
		}
		if before == 0 || death.IsZero() {
			t.Errorf("%d moves before the death, at %v: the test shows nothing", before, death)
		}
		p.checkCalm()
	})
}

func (p *troupe) owns(name string, want int) {
	p.t.Helper()
	if has := p.bucketsOf(name).Len(); has != want {
		p.t.Fatalf("%s has %d buckets, not %d", name, has, want)
	}
}
