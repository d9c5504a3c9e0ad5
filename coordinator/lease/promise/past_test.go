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
		applied, index uint64
		promises       bool
	}{
		"it lags":                     {applied: moved - 1, index: moved - 1, promises: true},
		"it has gone back":            {applied: moved, index: moved - 1, promises: false},
		"but not behind a move":       {applied: moved + 1, index: moved, promises: true},
		"unknown, without the move":   {index: moved - 1, promises: false},
		"unknown, with the last move": {index: moved, promises: true},
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			f.state.Services = h.State.Services
			f.store.newest = new(*f.state)
			f.store.newest.Services = later
			f.Progress.Learn(protocol.ProgressOfAll{"b": {Applied: c.applied}})
			f.hearRequest()
			f.peers["b"].Index = c.index
			f.assertEqual(c.promises, f.promises(true), "promises")
		})
	}
}

func TestANodeFromThePastCountsNoVoterWithANewerStateV2(t *testing.T) {
	withExchange(t, "nor for a request from before it knew", func(f *exchangeFixture) {
		f.serveForAWhile()
		f.request()
		f.Lease.Process.Pass(f.Lease.Process.Load())
		f.answer(f.request(), "bc", f.state.Epoch+1)
		f.assertEqual(time.Time{}, f.newestMajority(true), "granted")
	})
	withExchange(t, "nor by a later request", func(f *exchangeFixture) {
		f.request()
		f.state.Epoch++
		f.answer(f.request(), "bc", f.state.Epoch)
		f.assertEqual(0, len(f.requests[0].promised), "promises for the first")
	})
}

func TestACloneAsksForNoPromiseV3(t *testing.T) {
	withExchange(t, "at another address", func(f *exchangeFixture) {
		f.Address = func() string { return "elsewhere" }
		f.assertEqual(uint64(0), f.request(), "request")
	})
}

func TestAFirstLeaseWaitsForTheLeaderP40(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*exchangeFixture)
		waits  bool
	}{
		"a first lease":          {before: func(*exchangeFixture) {}, waits: true},
		"it has had one":         {before: (*exchangeFixture).serveForAWhile, waits: false},
		"it has inherited one":   {before: func(f *exchangeFixture) { f.inheritLease(held) }, waits: false},
		"no leader will compare": {before: func(f *exchangeFixture) { f.HasLeader = func() bool { return false } }, waits: false},
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			f.HasLeader = func() bool { return true }
			c.before(f)
			first := time.Now().Add(-ms)
			end := first.Add(2 * testLease)
			f.assertEqual(c.waits, f.deferToLeader(first).IsZero(), "waits at first")
			f.assertEqual(c.waits, f.deferToLeader(end.Add(-1)).IsZero(), "waits to the end")
			f.assertEqual(end, f.deferToLeader(end), "after two leases")
		})
	}
}
