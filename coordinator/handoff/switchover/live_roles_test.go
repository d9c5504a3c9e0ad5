package switchover_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/handoff/switchover"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

const dbCloses = "closed, reset, absent, reset"

func TestClientsAreResetAtOnceAndTheLeaderIsToldAfterTheStopO2R4(t *testing.T) {
	withNode(t, "the hook is slow", func(f *nodeFixture) {
		f.serve(cluster.RoleByHook)
		f.set(func() { f.hookTakes = 3 * time.Second })
		f.moveDB("a", "b")
		f.pass(moment)
		f.assertSeen(dbInKernel, dbCloses)
		f.assertSeen(hookRuns, "standby 0s")
		f.assertSeen(drainsOver, "")
		f.pass(3 * time.Second)
		f.assertSeen(drainsOver, "db 0 on a")
	})
	withNode(t, "it fails until the move is forced", func(f *nodeFixture) {
		f.serve(cluster.RoleByHook)
		f.set(func() { f.hookFails = "standby" })
		f.moveDB("a", "b")
		f.pass(7 * time.Second)
		f.assertSeen(hookRuns, "standby 0s, standby 2s, standby 6s")
		f.assertSeen(drainsOver, "")
		f.WaiveStop("db")
		f.pass(moment)
		f.assertSeen(drainsOver, "db 0 on a")
	})
}

func TestANewOwnerOpensAsSoonAsItsDeadPredecessorHasStoppedO9R8(t *testing.T) {
	for name, ends := range map[string]func(*nodeFixture){
		"it says so": func(f *nodeFixture) {
			f.set(func() { f.peerStopped = true })
			f.pass(liveLease / 6)
		},
		"the move is forced": func(f *nodeFixture) {
			f.WaiveStop("db")
			f.pass(moment)
		},
	} {
		withNode(t, name, func(f *nodeFixture) {
			f.defineDB("b", func(d *cluster.Definition) { d.Grace = time.Minute })
			f.start()
			f.moveDB("b", "a")
			f.commit(func(st *cluster.State) {
				b, db := st.Nodes["b"], st.Services["db"]
				b.Failed, b.Changed = true, st.Index
				db.Map = coordtest.MapOf(cluster.Slot{Owner: "a", MovedAt: db.Map.At(0).MovedAt})
				st.Nodes["b"], st.Services["db"] = b, db
			})
			f.pass(2*time.Second + moment)
			f.assertSeen(dbInKernel, "absent, reset")
			f.assertSeen(hookRuns, "standby 0s")
			ends(f)
			f.assertSeen(dbInKernel, "open")
			f.assertSeen(hookRuns, "active 0s")
		})
	}
}

func TestAFailedStartIsRepeatedWithLongerPausesR5(t *testing.T) {
	withNode(t, "no other node takes over", func(f *nodeFixture) {
		f.hookFails = "active"
		f.defineDB("a")
		f.start()
		f.pass(6 * time.Second)
		f.assertSeen(hookRuns, "active 0s, standby 0s, active 2s, standby 2s, active 6s, standby 6s")
	})
}

func TestASickServerStaysIfThatOfThePeerHasFailedBeforeR7(t *testing.T) {
	for name, c := range map[string]struct{ peerWas, want string }{
		"the peer's server has failed": {cause.RoleText, "active 0s"},
		"it had another fault":         {"eth1 is down", "active 0s, standby 1m0s"},
	} {
		withNode(t, name, func(f *nodeFixture) {
			peerLacks := func(notReady map[string]string) {
				f.commit(func(st *cluster.State) {
					b := st.Nodes["b"]
					b.NotReady = notReady
					st.Nodes["b"] = b
				})
			}
			f.verdicts["db"] = serverSick
			f.defineDB("a")
			peerLacks(map[string]string{"db": c.peerWas})
			f.start()
			peerLacks(nil)
			f.pass(startLimit)
			f.assertSeen(hookRuns, c.want)
		})
	}
}

func TestAServerIsWatchedAsSoonAsTheHookDecidesR7(t *testing.T) {
	withNode(t, "role_by changes", func(f *nodeFixture) {
		f.verdicts["db"] = serverDead
		f.serve(cluster.RoleByEarshot)
		f.changeService("db", func(v *cluster.Service) { v.RoleBy = cluster.RoleByHook })
		f.pass(moment)
		f.assertSeen(dbInKernel, dbCloses)
		f.assertSeen(hookRuns, "standby 0s")
	})
}

func TestAFencedServerStopsAlthoughTheKernelTakesNoMapQ7R6(t *testing.T) {
	for roleBy, want := range map[string]string{"": "standby 0s", cluster.RoleByEarshot: "standby 19s"} {
		withNode(t, "role_by="+roleBy, func(f *nodeFixture) {
			f.serve(roleBy)
			f.kernel.set(func() { f.kernel.ApplyError = errors.ErrUnsupported })
			f.Fence(true)
			f.pass(time.Minute)
			f.assertSeen(hookRuns, want)
			assert.False(f.t, f.Fence(true), "fenced")
		})
	}
}

func TestACutEndsTheConnectionsAndOpensAgainO11(t *testing.T) {
	withNode(t, "by the map", func(f *nodeFixture) {
		f.serve(cluster.RoleByHook)
		f.CutRole("db")
		f.pass(moment)
		f.assertSeen(dbInKernel, dbCloses+", open")
		f.assertSeen(hookRuns, "standby 0s, active 0s")
	})
	withNode(t, "while a claim has lapsed", func(f *nodeFixture) {
		f.defineDB("b", survives)
		f.start()
		f.claim(f.store.State())
		assert.Equal(f.t, []string{"db"}, f.ClaimedRoles(), "claimed roles")
		f.pass(moment)
		f.assertSeen(dbInKernel, "absent, reset, open")
		f.assertSeen(hookRuns, "standby 0s, active 1s")

		assert.NoError(f.t, f.kernel.EndLease(), "the lease ends")
		f.pass(time.Second)
		f.assertSeen(dbInKernel, "open without the address")
		f.CutRoles(time.Second)
		f.pass(moment)
		f.assertSeen(dbInKernel, "absent, reset, reset, open without the address")
		assert.NoError(f.t, f.kernel.Lease(time.Now().Add(time.Hour)), "it returns")
		f.Announce()
		f.pass(moment)
		f.assertSeen(dbInKernel, "open")
	})
}

func TestARoleRestsAfterALostLinkUntilThePeerTellsO11(t *testing.T) {
	const grace = 2 * time.Second
	serve := func(f *nodeFixture) {
		f.defineDB("a", survives, func(d *cluster.Definition) { d.Grace = grace })
		f.start()
		f.assertSeen(dbInKernel, "absent, reset, open")
	}
	withNode(t, "the link was down for the grace", func(f *nodeFixture) {
		serve(f)
		f.DoubtRoles(grace)
		f.pass(2 * grace)
		f.assertSeen(dbInKernel, "")
	})
	withNode(t, "the peer is back", func(f *nodeFixture) {
		serve(f)
		f.cutOff.Store(time.Now())
		f.DoubtRoles(grace + 1)
		f.pass(grace - switchover.ServerPoll)
		f.assertSeen(dbInKernel, "absent")
		f.DoubtRoles(0)
		f.pass(2 * grace)
		f.assertSeen(dbInKernel, "open")
	})
	withNode(t, "it stays silent", func(f *nodeFixture) {
		serve(f)
		f.cutOff.Store(time.Now())
		f.DoubtRoles(grace + 1)
		f.pass(grace - switchover.ServerPoll)
		f.assertSeen(dbInKernel, "absent")
		f.pass(2*switchover.ServerPoll + moment)
		f.assertSeen(dbInKernel, "reset, reset, open")
	})
}

func TestOnlyARoleThatTheKernelHasOpenNeedsNoResetO2R2O12(t *testing.T) {
	for name, byClaim := range map[string]bool{"a map has opened it": false, "a claim has": true} {
		withNode(t, name, func(f *nodeFixture) {
			f.defineDB("a")
			f.kernel.inherit(map[bool]uint64{false: f.store.State().Index}[byClaim], "db", 0)
			f.start()
			f.assertSeen(dbInKernel, "open")
			f.assertSeen(hookRuns, "active 0s")

			f.commit(func(st *cluster.State) { delete(st.Services, "db") })
			f.assertSeen(hookRuns, "standby 0s")
			f.defineDB("a")
			f.pass(moment)
			f.assertSeen(dbInKernel, "none, absent, reset, open")
			f.assertSeen(hookRuns, "active 0s")
		})
	}
	withNode(t, "a new service", func(f *nodeFixture) {
		f.start()
		f.defineDB("a")
		f.pass(moment)
		f.assertSeen(dbInKernel, "absent, reset, open")
	})
}
