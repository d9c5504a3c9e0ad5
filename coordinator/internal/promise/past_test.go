package promise

import (
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestNoPromiseForAStateOlderThanAReleaseV2(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("b", 1)
	h.Define("web", 4)
	h.Replan()
	moved := h.State.Index
	// No node has released anything for a move that is not committed.
	later := map[string]cluster.Service{"web": {Map: coordtest.MapOf(cluster.Slot{Owner: "a", MovedAt: moved + 1})}}
	for name, c := range map[string]struct {
		had, has uint64
		promises bool
	}{
		"it lags":                     {moved - 1, moved - 1, true},
		"it has gone back":            {moved, moved - 1, false},
		"but not behind a move":       {moved + 1, moved, true},
		"unknown, without the move":   {0, moved - 1, false},
		"unknown, with the last move": {0, moved, true},
	} {
		onSite(t, name, func(s *site) {
			s.state.Services = h.State.Services
			s.store.newest = new(*s.state)
			s.store.newest.Services = later
			s.Progress.Learn(protocol.ProgressOfAll{"b": {Applied: c.had}})
			s.hearRequest()
			s.peers["b"].Index = c.has
			s.want("promises", s.promises(true), c.promises)
		})
	}
}

func TestANodeFromThePastCountsNoVoterWithANewerStateV2(t *testing.T) {
	onSite(t, "nor for a request from before it knew", func(s *site) {
		s.serveForAWhile()
		s.request()
		s.Lease.Process.Pass(s.Lease.Process.Load())
		s.answer(s.request(), "bc", s.state.Epoch+1)
		s.want("granted", s.newestMajority(true), time.Time{})
	})
	onSite(t, "nor by a later request", func(s *site) {
		s.request()
		s.state.Epoch++
		s.answer(s.request(), "bc", s.state.Epoch)
		s.want("promises for the first", len(s.requests[0].promised), 0)
	})
}

func TestACloneAsksForNoPromiseV3(t *testing.T) {
	onSite(t, "at another address", func(s *site) {
		s.Address = func() string { return "elsewhere" }
		s.want("request", s.request(), uint64(0))
	})
}

func TestAFirstLeaseWaitsForTheLeaderP40(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*site)
		waits  bool
	}{
		"a first lease":          {func(*site) {}, true},
		"it has had one":         {(*site).serveForAWhile, false},
		"it has inherited one":   {func(s *site) { s.inheritLease(held) }, false},
		"no leader will compare": {func(s *site) { s.HasLeader = func() bool { return false } }, false},
	} {
		onSite(t, name, func(s *site) {
			s.HasLeader = func() bool { return true }
			c.before(s)
			first := time.Now().Add(-ms)
			end := first.Add(2 * testLease)
			s.want("waits at first", s.deferToLeader(first).IsZero(), c.waits)
			s.want("waits to the end", s.deferToLeader(end.Add(-1)).IsZero(), c.waits)
			s.want("after two leases", s.deferToLeader(end), end)
		})
	}
}
