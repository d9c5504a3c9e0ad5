package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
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
				sc := startCluster(t, 5, 64, someDamping())
				defer sc.stop()
				dice := seeded(seed)
				time.Sleep(startGrace*sc.timing.Lease + 5*time.Second)
				began := len(sc.logged())
				die := map[int]string{2000: "b", 4000: "c"}
				steady, mostLosses, mostChanges := "e", 5, 60
				if seed == 3 {
					steady, mostLosses, mostChanges = "", int(time.Minute/sc.timing.Lease)/2, 5*int(time.Minute/sc.timing.Lease)
				}
				for i := range 6000 {
					for _, name := range sc.names() {
						sc.setIll(name, "web", name != steady && dice.IntN(2) == 0)
					}
					if name := die[i]; name != "" {
						sc.kill(name)
					}
					time.Sleep(10 * time.Millisecond)
				}
				sc.assertDeathsInTime("b", "c")
				sc.assertMovesDamped()
				sc.assertNoRebalanceAfterDeath()
				for name, n := range losses(sc.logged()[began:]) {
					if n > mostLosses {
						t.Errorf("%s was lost to the service %d times in a minute", name, n)
					}
				}
				changes := 0
				for _, e := range sc.logged()[began:] {
					if e.command.SetReadiness != nil {
						changes++
					}
				}
				if changes == 0 || changes > mostChanges {
					t.Errorf("%d changes of health were committed", changes)
				}
				t.Logf("%d changes of health committed, losses %v", changes, losses(sc.logged()[began:]))
			})
		})
	}
}

// assertDeathsInTime demands that each of the nodes was judged no later than by its
// lease, and that its buckets had a living owner at once.
func (sc *scriptedCluster) assertDeathsInTime(names ...string) {
	sc.t.Helper()
	judged := map[string]bool{}
	for _, e := range sc.logged() {
		if e.command.NodeDead == nil {
			continue
		}
		name := e.command.NodeDead.Node
		judged[name] = true
		// Two steps of the leader, and the time of a probe.
		limit := sc.timing.DeadAfter(sc.timing.Lease) + sc.timing.Renew + sc.timing.Gather
		assert.LessOrEqual(sc.t, e.at.Sub(sc.followers[name].renewed), limit, "from the last renewal of %s to its verdict", name)
		assert.LessOrEqual(sc.t, sc.inherited(name, e.at), 3*sc.timing.Renew, "how long the buckets of %s had no owner", name)
	}
	for _, name := range names {
		assert.True(sc.t, judged[name], "%s was not judged", name)
	}
}

// inherited is how long after its death the last bucket of a node had another
// owner. With nobody who serves, that takes the next renewal of one who does.
func (sc *scriptedCluster) inherited(name string, death time.Time) time.Duration {
	for _, e := range sc.logged() {
		owns := e.after.Services["web"].Map.Any(func(s cluster.Slot) bool { return s.Owner == name })
		if !e.at.Before(death) && !owns {
			return e.at.Sub(death)
		}
	}
	return time.Hour
}

// Nodes die, come back and fall ill at random: no round moves more than it
// may, nothing is evened out in the middle of a failure, and no bucket waits.
func TestDampingLimitsMovesUnderRandomFaults(t *testing.T) {
	for _, seed := range testenv.Repeats[uint64](0, 1, 2, 3, 4, 5, 6, 7) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sc := startCluster(t, 5, 64, someDamping())
				defer sc.stop()
				dice := seeded(seed)
				time.Sleep(startGrace * sc.timing.Lease)
				for range 60 {
					name := sc.names()[1+dice.IntN(4)]
					switch dice.IntN(4) {
					case 0:
						if sc.living() > 2 {
							sc.kill(name)
						}
					case 1, 2:
						sc.revive(name)
					default:
						sc.setIll(name, "web", dice.IntN(3) == 0)
					}
					time.Sleep(time.Duration(dice.IntN(8000)) * time.Millisecond)
					time.Sleep(3 * sc.timing.Lease)
					sc.requireLivingOwners()
				}
				sc.assertMovesDamped()
				sc.assertNoRebalanceAfterDeath()
				assert.NotEmpty(t, rebalanceTimes(sc.logged()), "nothing was ever evened out: the test shows nothing")
			})
		})
	}
}

// living counts the nodes that live, the leader among them.
func (sc *scriptedCluster) living() int {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	n := 1
	for _, follower := range sc.followers {
		if follower.alive {
			n++
		}
	}
	return n
}

// A node that fails again and again is kept out twice as long each time, and
// the status says until when. Good conduct has it forgotten.
func TestNodeThatFlapsIsKeptOutLongerEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := startCluster(t, 3, 30, someDamping())
		defer sc.stop()
		time.Sleep(startGrace*sc.timing.Lease + 5*time.Second)
		for i, hold := range []time.Duration{5, 10, 20} {
			hold *= time.Second
			sc.kill("b")
			time.Sleep(time.Second)
			if n := sc.statusOf("b"); n.State != api.StateFailed {
				t.Errorf("failure %d: it is %s", i+1, n.State)
			}
			sc.requireLivingOwners()
			sc.revive("b")
			came := time.Now()
			time.Sleep(500 * time.Millisecond)
			s := sc.c.server.Reporter.Status(t.Context())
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
			sc.hasBuckets("b", false)
			time.Sleep(hold - time.Second)
			sc.hasBuckets("b", false)
			time.Sleep(time.Second + 5*time.Second) // and some rounds
			sc.owns("b", 10)
		}
		d := someDamping()
		time.Sleep(d.ForgetFailureAfter(3) + d.ForgetFailureAfter(2) + d.ForgetFailureAfter(1) + 10*time.Second)
		if n := sc.Store.State().Nodes["b"]; n.Failures != nil {
			t.Errorf("losses are not forgotten: %v", n.Failures)
		}
	})
}

// statusOf is what the status says of a node.
func (sc *scriptedCluster) statusOf(name string) api.NodeStatus {
	return sc.c.server.Reporter.Status(sc.t.Context()).Nodes[slices.Index(sc.names(), name)]
}

func (sc *scriptedCluster) bucketsOf(name string) hashmode.Set {
	m := sc.Store.State().Services["web"].Map
	return m.Where(m.Buckets(), func(s cluster.Slot) bool { return s.Owner == name })
}

// hasBuckets demands that a node has buckets, or none.
func (sc *scriptedCluster) hasBuckets(name string, some bool) {
	sc.t.Helper()
	if has := sc.bucketsOf(name).Len(); has > 0 != some {
		sc.t.Errorf("%s has %d buckets", name, has)
	}
}

func TestOperatorBringsAHeldNodeIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := startCluster(t, 3, 30, someDamping())
		defer sc.stop()
		time.Sleep(startGrace*sc.timing.Lease + 5*time.Second)
		sc.kill("b")
		time.Sleep(time.Second)
		sc.revive("b")
		time.Sleep(2 * time.Second)
		sc.hasBuckets("b", false)
		_, err := sc.c.server.SetOut(t.Context(), api.WishRequest{Node: "b"})
		require.NoError(t, err)
		time.Sleep(time.Second)
		sc.hasBuckets("b", true)
		if n := sc.statusOf("b"); n.Losses != 0 || n.HeldUntil != "" {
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
		sc := startCluster(t, 3, 3*share, d)
		defer sc.stop()
		preferred := hashmode.Range(70, 89)
		hasPreferred := func() bool { return preferred.Within(sc.bucketsOf("a")) }
		setOut := func(out bool) {
			_, err := sc.c.server.SetOut(t.Context(), api.WishRequest{Node: "a", Out: out})
			require.NoError(t, err)
		}
		require.False(t, hasPreferred(), "it has these buckets anyway: the test shows nothing")
		sc.c.node.setPrefer(map[string]string{"web": preferred.String()})
		time.Sleep(startGrace*sc.timing.Lease + 10*d.Round)
		assert.True(t, hasPreferred(), "it prefers %v, and has %v", preferred, sc.bucketsOf("a"))
		setOut(true)
		time.Sleep(2 * d.Round)
		sc.owns("a", 0)
		setOut(false)
		time.Sleep(d.Round / 2)
		for round := 1; round <= rounds; round++ {
			sc.owns("a", round*d.MovesPerRound)
			time.Sleep(d.Round)
		}
		sc.owns("a", share)
		assert.True(t, hasPreferred(), "it prefers %v, and has %v after its return", preferred, sc.bucketsOf("a"))
		sc.assertMovesDamped()
	})
}

// Nodes that form a cluster need not prove themselves, a later one must.
func TestFormationDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 30)
		sc := startClusterFrom(t, h, someDamping(), func(hashmode.Bucket) float64 { return 0 })
		defer sc.stop()
		time.Sleep(2 * time.Second)
		sc.join("b")
		time.Sleep(time.Second)
		sc.hasBuckets("b", true)
		require.False(t, sc.Store.State().Formed, "formed though a node has just come")
		time.Sleep(6 * time.Second)
		require.True(t, sc.Store.State().Formed, "not formed")
		sc.join("c")
		time.Sleep(4 * time.Second)
		sc.hasBuckets("c", false)
		time.Sleep(4 * time.Second)
		sc.hasBuckets("c", true)
	})
}

// While nodes keep joining a large new cluster, no bucket moves. Then one plan evens the shares out.
func TestALargeClusterFormsWithOnePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 30)
		sc := startClusterFrom(t, h, someDamping(), func(hashmode.Bucket) float64 { return 0 })
		defer sc.stop()
		for _, name := range []string{"b", "c", "d", "e", "f"} {
			time.Sleep(800 * time.Millisecond)
			sc.join(name)
		}
		time.Sleep(800 * time.Millisecond)
		sc.hasBuckets("c", true)
		sc.hasBuckets("d", false)
		time.Sleep(time.Second)
		sc.hasBuckets("d", true)
		sc.hasBuckets("f", true)
	})
}

// Each join takes longer than the one before, because all nodes apply it.
func TestSlowJoinsOfALargeClusterShareOnePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 64)
		sc := startClusterFrom(t, h, someDamping(), func(hashmode.Bucket) float64 { return 0 })
		defer sc.stop()
		for i := 2; i <= 32; i++ {
			sc.join(fmt.Sprint("n", i))
			time.Sleep(200*time.Millisecond + time.Duration(i)*40*time.Millisecond)
		}
		sc.hasBuckets("n4", false)
		time.Sleep(time.Second)
		sc.hasBuckets("n4", true)
		sc.hasBuckets("n32", true)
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
		sc := startClusterFrom(t, h, d, func(hashmode.Bucket) float64 { return 0 })
		defer sc.stop()
		time.Sleep(500 * time.Millisecond)
		sc.join("b")
		time.Sleep(300 * time.Millisecond)
		sc.hasBuckets("b", true)
	})
}

// A service whose nodes were all ill has the first that is well at once, and a
// dead owner's buckets do not wait for anybody to prove himself.
func TestNoBucketWaitsForProbation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := startCluster(t, 3, 30, someDamping())
		defer sc.stop()
		time.Sleep(startGrace*sc.timing.Lease + 5*time.Second)
		for _, name := range []string{"a", "b", "c"} {
			sc.setIll(name, "web", true)
		}
		sc.c.node.holder.RenewNow()
		time.Sleep(time.Second)
		sc.setIll("b", "web", false)
		time.Sleep(200 * time.Millisecond)
		sc.owns("b", 30)
		// b is ill again, and c, which was lost but once, is well: at once, too.
		sc.setIll("b", "web", true)
		time.Sleep(200 * time.Millisecond)
		sc.setIll("c", "web", false)
		time.Sleep(200 * time.Millisecond)
		sc.owns("c", 30)
		// Both have flapped now. That costs nothing while no other node is ready.
		sc.setIll("c", "web", true)
		time.Sleep(400 * time.Millisecond)
		sc.setIll("b", "web", false)
		time.Sleep(400 * time.Millisecond)
		sc.owns("b", 30)
		sc.setIll("c", "web", false)
		time.Sleep(2 * time.Second)
		assert.False(t, sc.Store.State().Nodes["c"].Serves("web"), "a node that flaps serves again before its time")
		// The death of b gives them to c, held or not.
		sc.kill("b")
		time.Sleep(sc.timing.DeadAfter(sc.timing.Lease) + 4*sc.timing.Renew)
		sc.owns("c", 30)
	})
}

// A node falls silent while shares are being evened out: that stops at once.
func TestNothingIsEvenedOutWhileANodeIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := plan.Damping{Probation: 5 * time.Second, Round: 20 * time.Millisecond, MovesPerRound: 1}
		sc := startCluster(t, 3, 900, d)
		defer sc.stop()
		time.Sleep(startGrace*sc.timing.Lease + 5*time.Second)
		sc.join("d")
		_, err := sc.c.server.SetOut(t.Context(), api.WishRequest{Node: "d"})
		require.NoError(t, err)
		time.Sleep(500 * time.Millisecond)
		sc.kill("c")
		died := time.Now()
		time.Sleep(5 * time.Second)
		before, deadline := 0, died.Add(sc.timing.Lease/2+2*sc.timing.Renew)
		var death time.Time
		for _, e := range sc.logged() {
			if e.command.NodeDead != nil {
				death = e.at
			}
			switch n := len(rebalanceTimes([]appliedCommand{e})); {
			case e.at.Before(deadline):
				before += n
			case death.IsZero() && n > 0:
				t.Errorf("%d buckets moved %v after c fell silent", n, e.at.Sub(died))
			}
		}
		if before == 0 || death.IsZero() {
			t.Errorf("%d moves before the death, at %v: the test shows nothing", before, death)
		}
		sc.assertNoRebalanceAfterDeath()
	})
}

func (sc *scriptedCluster) owns(name string, want int) {
	sc.t.Helper()
	if has := sc.bucketsOf(name).Len(); has != want {
		sc.t.Fatalf("%s has %d buckets, not %d", name, has, want)
	}
}
