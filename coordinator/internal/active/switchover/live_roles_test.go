package switchover_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/internal/active/switchover"
	"earshot/internal/cause"
	"earshot/raftstore/cluster"
)

const dbCloses = "closed, reset, absent, reset"

func TestClientsAreResetAtOnceAndTheLeaderIsToldAfterTheStopO2R4(t *testing.T) {
	live(t, "the hook is slow", func(s *liveScene) {
		s.serve(cluster.RoleByHook)
		s.set(func() { s.hookTakes = 3 * time.Second })
		s.moveDB("a", "b")
		s.pass(moment)
		s.want(dbInKernel, dbCloses)
		s.want(hookRuns, "standby 0s")
		s.want(drainsOver, "")
		s.pass(3 * time.Second)
		s.want(drainsOver, "db 0 on a")
	})
	live(t, "it fails until the move is forced", func(s *liveScene) {
		s.serve(cluster.RoleByHook)
		s.set(func() { s.hookFails = "standby" })
		s.moveDB("a", "b")
		s.pass(7 * time.Second)
		s.want(hookRuns, "standby 0s, standby 2s, standby 6s")
		s.want(drainsOver, "")
		s.WaiveStop("db")
		s.pass(moment)
		s.want(drainsOver, "db 0 on a")
	})
}

func TestANewOwnerOpensAsSoonAsItsDeadPredecessorHasStoppedO9R8(t *testing.T) {
	for name, ends := range map[string]func(*liveScene){
		"it says so": func(s *liveScene) {
			s.set(func() { s.peerStopped = true })
			s.pass(liveLease / 6)
		},
		"the move is forced": func(s *liveScene) {
			s.WaiveStop("db")
			s.pass(moment)
		},
	} {
		live(t, name, func(s *liveScene) {
			s.defineDB("b", func(d *cluster.Definition) { d.Grace = time.Minute })
			s.start()
			s.moveDB("b", "a")
			s.commit(func(st *cluster.State) {
				b, db := st.Nodes["b"], st.Services["db"]
				b.Failed, b.Changed = true, st.Index
				db.Map = coordtest.MapOf(cluster.Slot{Owner: "a", MovedAt: db.Map.At(0).MovedAt})
				st.Nodes["b"], st.Services["db"] = b, db
			})
			s.pass(2*time.Second + moment)
			s.want(dbInKernel, "absent, reset")
			s.want(hookRuns, "standby 0s")
			ends(s)
			s.want(dbInKernel, "open")
			s.want(hookRuns, "active 0s")
		})
	}
}

func TestAFailedStartIsRepeatedWithLongerPausesR5(t *testing.T) {
	live(t, "no other node takes over", func(s *liveScene) {
		s.hookFails = "active"
		s.defineDB("a")
		s.start()
		s.pass(6 * time.Second)
		s.want(hookRuns, "active 0s, standby 0s, active 2s, standby 2s, active 6s, standby 6s")
	})
}

func TestASickServerStaysIfThatOfThePeerHasFailedBeforeR7(t *testing.T) {
	for name, c := range map[string]struct{ peerWas, want string }{
		"the peer's server has failed": {cause.RoleText, "active 0s"},
		"it had another fault":         {"eth1 is down", "active 0s, standby 1m0s"},
	} {
		live(t, name, func(s *liveScene) {
			peerLacks := func(notReady map[string]string) {
				s.commit(func(st *cluster.State) {
					b := st.Nodes["b"]
					b.NotReady = notReady
					st.Nodes["b"] = b
				})
			}
			s.verdicts["db"] = serverSick
			s.defineDB("a")
			peerLacks(map[string]string{"db": c.peerWas})
			s.start()
			peerLacks(nil)
			s.pass(startLimit)
			s.want(hookRuns, c.want)
		})
	}
}

func TestAServerIsWatchedAsSoonAsTheHookDecidesR7(t *testing.T) {
	live(t, "role_by changes", func(s *liveScene) {
		s.verdicts["db"] = serverDead
		s.serve(cluster.RoleByEarshot)
		s.changeService("db", func(v *cluster.Service) { v.RoleBy = cluster.RoleByHook })
		s.pass(moment)
		s.want(dbInKernel, dbCloses)
		s.want(hookRuns, "standby 0s")
	})
}

func TestAFencedServerStopsAlthoughTheKernelTakesNoMapQ7R6(t *testing.T) {
	for roleBy, want := range map[string]string{"": "standby 0s", cluster.RoleByEarshot: "standby 19s"} {
		live(t, "role_by="+roleBy, func(s *liveScene) {
			s.serve(roleBy)
			s.kernel.set(func() { s.kernel.ApplyError = errors.ErrUnsupported })
			s.Fence(true)
			s.pass(time.Minute)
			s.want(hookRuns, want)
			assert.False(s.t, s.Fence(true), "fenced")
		})
	}
}

func TestACutEndsTheConnectionsAndOpensAgainO11(t *testing.T) {
	live(t, "by the map", func(s *liveScene) {
		s.serve(cluster.RoleByHook)
		s.CutRole("db")
		s.pass(moment)
		s.want(dbInKernel, dbCloses+", open")
		s.want(hookRuns, "standby 0s, active 0s")
	})
	live(t, "while a claim has lapsed", func(s *liveScene) {
		s.defineDB("b", survives)
		s.start()
		s.claim(s.store.State())
		assert.Equal(s.t, []string{"db"}, s.ClaimedRoles(), "claimed roles")
		s.pass(moment)
		s.want(dbInKernel, "absent, reset, open")
		s.want(hookRuns, "standby 0s, active 1s")

		assert.NoError(s.t, s.kernel.EndLease(), "the lease ends")
		s.pass(time.Second)
		s.want(dbInKernel, "open without the address")
		s.CutRoles(time.Second)
		s.pass(moment)
		s.want(dbInKernel, "absent, reset, reset, open without the address")
		assert.NoError(s.t, s.kernel.Lease(time.Now().Add(time.Hour)), "it returns")
		s.Announce()
		s.pass(moment)
		s.want(dbInKernel, "open")
	})
}

func TestARoleRestsAfterALostLinkUntilThePeerTellsO11(t *testing.T) {
	const grace = 2 * time.Second
	serve := func(s *liveScene) {
		s.defineDB("a", survives, func(d *cluster.Definition) { d.Grace = grace })
		s.start()
		s.want(dbInKernel, "absent, reset, open")
	}
	live(t, "the link was down for the grace", func(s *liveScene) {
		serve(s)
		s.DoubtRoles(grace)
		s.pass(2 * grace)
		s.want(dbInKernel, "")
	})
	live(t, "the peer is back", func(s *liveScene) {
		serve(s)
		s.cutOff.Store(time.Now())
		s.DoubtRoles(grace + 1)
		s.pass(grace - switchover.ServerPoll)
		s.want(dbInKernel, "absent")
		s.DoubtRoles(0)
		s.pass(2 * grace)
		s.want(dbInKernel, "open")
	})
	live(t, "it stays silent", func(s *liveScene) {
		serve(s)
		s.cutOff.Store(time.Now())
		s.DoubtRoles(grace + 1)
		s.pass(grace - switchover.ServerPoll)
		s.want(dbInKernel, "absent")
		s.pass(2*switchover.ServerPoll + moment)
		s.want(dbInKernel, "reset, reset, open")
	})
}

func TestOnlyARoleThatTheKernelHasOpenNeedsNoResetO2R2O12(t *testing.T) {
	for name, byClaim := range map[string]bool{"a map has opened it": false, "a claim has": true} {
		live(t, name, func(s *liveScene) {
			s.defineDB("a")
			s.kernel.inherit(map[bool]uint64{false: s.store.State().Index}[byClaim], "db", 0)
			s.start()
			s.want(dbInKernel, "open")
			s.want(hookRuns, "active 0s")

			s.commit(func(st *cluster.State) { delete(st.Services, "db") })
			s.want(hookRuns, "standby 0s")
			s.defineDB("a")
			s.pass(moment)
			s.want(dbInKernel, "none, absent, reset, open")
			s.want(hookRuns, "active 0s")
		})
	}
	live(t, "a new service", func(s *liveScene) {
		s.start()
		s.defineDB("a")
		s.pass(moment)
		s.want(dbInKernel, "absent, reset, open")
	})
}
