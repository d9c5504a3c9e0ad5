package promise

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// grant brings a leader's grant with the given time left. It waits for a newer map, so the kernel's lease stays as it is.
func (f *exchangeFixture) grant(left time.Duration) {
	f.grantFor(10)
	time.Sleep(held - left)
}

// grantFor brings a leader's grant that needs a map. The kernel has map 9.
func (f *exchangeFixture) grantFor(bound uint64) {
	ctx, cancel := context.WithCancel(f.t.Context())
	go func() { f.assertEqual(nil, f.Lease.Run(ctx), "error") }()
	f.Lease.Exchange(protocol.HeartbeatGrant{})
	f.Lease.Exchange(protocol.HeartbeatGrant{Process: f.Lease.Process.Load(), Number: 1, Bound: bound})
	synctest.Wait()
	cancel()
	synctest.Wait()
}

func TestANodeAsksOnlyWhileGrantsAreOverdueQ1(t *testing.T) {
	const ending, aging = testLease / 3, testLease * 11 / 20
	type outcome struct{ catchesUp, promises, sends, asks, again bool }
	var (
		sleeps   = outcome{}
		watches  = outcome{again: true}
		tells    = outcome{sends: true, again: true}
		pauses   = outcome{catchesUp: true, again: true}
		helps    = outcome{catchesUp: true, promises: true, sends: true, again: true}
		asks     = outcome{catchesUp: true, promises: true, sends: true, asks: true, again: true}
		onlyAsks = outcome{catchesUp: true, sends: true, asks: true, again: true}
	)
	type changes []func(*exchangeFixture)
	onlyFenced := map[string]cluster.Service{"db": {}}
	notInState := func(f *exchangeFixture) { f.state.Services = onlyFenced }
	notInLog := func(f *exchangeFixture) { f.Store.Newest().Services = onlyFenced }
	promised := func(f *exchangeFixture) { f.assertEqual(nil, f.Lease.TakePromised(time.Now()), "error") }
	leaves := func(f *exchangeFixture) { f.Lease.Suspend(true) }
	justSent := func(f *exchangeFixture) { f.sent = time.Now().Add(-f.Timing.Renew / 2) }
	peerServes := func(f *exchangeFixture) { f.peers["b"].Serves = true }
	peerIsContent := func(f *exchangeFixture) { f.hear("b", header{Serves: true, Lease: testLease}) }
	justPromised := func(f *exchangeFixture) { f.peers["b"].promised = time.Now() }
	answered := func(f *exchangeFixture) { f.answer(f.request(), "c", 4) }
	alone := func(f *exchangeFixture) {
		f.state.Nodes = map[string]cluster.Node{"a": f.state.Nodes["a"]}
		f.store.newest = f.state
	}
	onlyVoter := func(f *exchangeFixture) {
		f.store.voters = "a"
		delete(f.peers, "b")
		f.hearRequest()
	}
	for name, c := range map[string]struct {
		grant, kernel time.Duration // what is left
		changes       changes
		want          outcome
	}{
		"grants come":                      {grant: held, kernel: held, want: sleeps},
		"grants have just come back":       {grant: held, kernel: held, changes: changes{justSent}, want: watches},
		"the grant ages":                   {grant: aging, kernel: held, want: watches},
		"the kernel's lease ages":          {grant: held, kernel: aging, want: watches},
		"a grant, and no lease":            {grant: held, want: tells},
		"a grant, and a promised lease":    {grant: held, changes: changes{promised}, want: watches},
		"the only voter is asked":          {grant: held, kernel: held, changes: changes{onlyVoter}, want: sleeps},
		"the grant is overdue":             {grant: ending, kernel: ending, want: asks},
		"a restart lease runs":             {kernel: time.Minute, want: helps},
		"the node leaves":                  {kernel: held, changes: changes{leaves}, want: helps},
		"no service survives":              {changes: changes{notInState, notInLog}, want: sleeps},
		"one survives in the log":          {changes: changes{notInState}, want: asks},
		"one survives in the state":        {changes: changes{notInLog}, want: asks},
		"a promised lease outlasts it":     {changes: changes{notInState, notInLog, promised}, want: asks},
		"just sent, and the lease is new":  {kernel: held, changes: changes{justSent}, want: pauses},
		"just sent, without a lease":       {changes: changes{justSent}, want: pauses},
		"just sent, and the lease ends":    {kernel: ending, changes: changes{justSent}, want: asks},
		"just sent, and a peer's ends":     {kernel: held, changes: changes{justSent, peerServes}, want: asks},
		"nothing to promise":               {kernel: held, changes: changes{func(f *exchangeFixture) { f.store.refuses = true }}, want: onlyAsks},
		"just sent, and a peer is content": {kernel: held, changes: changes{justSent, peerIsContent}, want: pauses},
		"just sent, with a peer's promise": {kernel: held, changes: changes{justSent, peerServes, justPromised}, want: pauses},
		"a grant overtakes the promises":   {grant: held, changes: changes{answered}, want: tells},
		"it is the only node":              {changes: changes{alone}, want: sleeps},
	} {
		withExchange(t, name, func(f *exchangeFixture) {
			f.survive()
			f.grant(c.grant)
			f.inheritLease(c.kernel)
			f.hearRequest()
			for _, change := range c.changes {
				change(f)
			}
			again := f.step()
			sent := f.wire.take()
			asks := len(sent) > 0 && sent[0].Request != 0
			got := outcome{len(f.store.caughtUp) > 0, len(f.store.given) > 0, len(sent) > 0, asks, again}
			f.assertEqual(c.want, got, "catches up, promises, sends, asks, again")
		})
	}
}
