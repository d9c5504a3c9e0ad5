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
	go func() { f.assertEqual("error", f.Lease.Run(ctx), nil) }()
	f.Lease.Exchange(protocol.HeartbeatGrant{})
	f.Lease.Exchange(protocol.HeartbeatGrant{Process: f.Lease.Process.Load(), Number: 1, Grant: protocol.Grant{Bound: bound}})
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
	promised := func(f *exchangeFixture) { f.assertEqual("error", f.Lease.TakePromised(time.Now()), nil) }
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
		"grants come":                      {held, held, nil, sleeps},
		"grants have just come back":       {held, held, changes{justSent}, watches},
		"the grant ages":                   {aging, held, nil, watches},
		"the kernel's lease ages":          {held, aging, nil, watches},
		"a grant, and no lease":            {held, 0, nil, tells},
		"a grant, and a promised lease":    {held, 0, changes{promised}, watches},
		"the only voter is asked":          {held, held, changes{onlyVoter}, sleeps},
		"the grant is overdue":             {ending, ending, nil, asks},
		"a restart lease runs":             {0, time.Minute, nil, helps},
		"the node leaves":                  {0, held, changes{leaves}, helps},
		"no service survives":              {0, 0, changes{notInState, notInLog}, sleeps},
		"one survives in the log":          {0, 0, changes{notInState}, asks},
		"one survives in the state":        {0, 0, changes{notInLog}, asks},
		"a promised lease outlasts it":     {0, 0, changes{notInState, notInLog, promised}, asks},
		"just sent, and the lease is new":  {0, held, changes{justSent}, pauses},
		"just sent, without a lease":       {0, 0, changes{justSent}, pauses},
		"just sent, and the lease ends":    {0, ending, changes{justSent}, asks},
		"just sent, and a peer's ends":     {0, held, changes{justSent, peerServes}, asks},
		"nothing to promise":               {0, held, changes{func(f *exchangeFixture) { f.store.refuses = true }}, onlyAsks},
		"just sent, and a peer is content": {0, held, changes{justSent, peerIsContent}, pauses},
		"just sent, with a peer's promise": {0, held, changes{justSent, peerServes, justPromised}, pauses},
		"a grant overtakes the promises":   {held, 0, changes{answered}, tells},
		"it is the only node":              {0, 0, changes{alone}, sleeps},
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
			f.assertEqual("catches up, promises, sends, asks, again", got, c.want)
		})
	}
}
