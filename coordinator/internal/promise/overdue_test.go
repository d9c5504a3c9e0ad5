package promise

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// stepStore has a log that may be ahead of its state.
type stepStore struct {
	*fakeStore
	newest   *cluster.State
	caughtUp bool
}

func (s *stepStore) Newest() *cluster.State        { return s.newest }
func (s *stepStore) Applied() (index, term uint64) { return 9, 1 }
func (s *stepStore) CatchUp(_, _ uint64)           { s.caughtUp = true }

type fakeWire struct {
	last message
	used bool
}

func (*fakeWire) Poll() {}

func (w *fakeWire) SendPromises(_ []spec.Address, data []byte) { w.last, w.used = decode(data) }

func (*fakeKernel) Addresses(*cluster.State) []spec.Address { return nil }

func (fakeNode) Renewal() protocol.Renewal { return protocol.Renewal{Number: 1} }
func (fakeNode) Applied() uint64           { return 9 }
func (fakeNode) Changed() uint64           { return 5 }
func (fakeNode) HasMap() bool              { return false }
func (fakeNode) Restarting() bool          { return false }

// grant brings a leader's grant with so much time left. It waits for a newer map, so the kernel's lease stays as it is.
func (s *site) grant(left time.Duration) {
	ctx, cancel := context.WithCancel(s.t.Context())
	go func() { s.want("error", s.Lease.Run(ctx), nil) }()
	s.Lease.Exchange(protocol.HeartbeatGrant{})
	s.Lease.Exchange(protocol.HeartbeatGrant{Process: s.Lease.Process.Load(), Number: 1, Grant: protocol.Grant{Bound: 10}})
	synctest.Wait()
	cancel()
	synctest.Wait()
	time.Sleep(held - left)
}

func TestANodeAsksOnlyWhileGrantsAreOverdueQ1(t *testing.T) {
	const ending, aging = testLease / 3, testLease * 11 / 20
	type outcome struct{ catchesUp, sends, asks, again bool }
	var (
		sleeps  = outcome{}
		watches = outcome{again: true}
		tells   = outcome{sends: true, again: true}
		pauses  = outcome{catchesUp: true, again: true}
		helps   = outcome{catchesUp: true, sends: true, again: true}
		asks    = outcome{catchesUp: true, sends: true, asks: true, again: true}
	)
	type changes []func(*site)
	notInState := func(s *site) { s.state.Services = nil }
	notInLog := func(s *site) { s.Store.Newest().Services = nil }
	promised := func(s *site) { s.want("error", s.Lease.TakePromised(time.Now()), nil) }
	leaves := func(s *site) { s.Lease.Suspend(true) }
	justSent := func(s *site) { s.sent = time.Now().Add(-s.Timing.Renew / 2) }
	peerServes := func(s *site) { s.peers["b"].Serves = true }
	onlyVoter := func(s *site) {
		s.store.voters = "a"
		delete(s.peers, "b")
		s.hearRequest()
	}
	for name, c := range map[string]struct {
		grant, kernel time.Duration // what is left
		changes       changes
		want          outcome
	}{
		"grants come":                     {held, held, nil, sleeps},
		"grants have just come back":      {held, held, changes{justSent}, watches},
		"the grant ages":                  {aging, held, nil, watches},
		"the kernel's lease ages":         {held, aging, nil, watches},
		"a grant, and no lease":           {held, 0, nil, tells},
		"a grant, and a promised lease":   {held, 0, changes{promised}, watches},
		"the only voter is asked":         {held, held, changes{onlyVoter}, sleeps},
		"the grant is overdue":            {ending, ending, nil, asks},
		"a restart lease runs":            {0, time.Minute, nil, helps},
		"the node leaves":                 {0, held, changes{leaves}, helps},
		"no service survives":             {0, 0, changes{notInState, notInLog}, sleeps},
		"one survives in the log":         {0, 0, changes{notInState}, asks},
		"one survives in the state":       {0, 0, changes{notInLog}, asks},
		"a promised lease outlasts it":    {0, 0, changes{notInState, notInLog, promised}, asks},
		"just sent, and the lease is new": {0, held, changes{justSent}, pauses},
		"just sent, without a lease":      {0, 0, changes{justSent}, pauses},
		"just sent, and the lease ends":   {0, ending, changes{justSent}, asks},
		"just sent, and a peer's ends":    {0, held, changes{justSent, peerServes}, asks},
		"nothing to promise":              {0, held, changes{func(s *site) { s.store.refuses = true }}, asks},
	} {
		onSite(t, name, func(s *site) {
			s.state.Services["web"] = cluster.Service{Definition: cluster.Definition{QuorumLoss: cluster.QuorumLossSurvive}}
			store, wire := &stepStore{fakeStore: &s.store, newest: new(*s.state)}, &fakeWire{}
			s.Store, s.Wire, s.Listen = store, wire, func([]spec.Address) {}
			s.grant(c.grant)
			s.inheritLease(c.kernel)
			s.hearRequest()
			for _, change := range c.changes {
				change(s)
			}
			again := s.step()
			s.want("catches up, sends, asks, again", outcome{store.caughtUp, wire.used, wire.last.Request != 0, again}, c.want)
		})
	}
}
