package leader

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// beating is node a, which leads and sends heartbeats to b, and to others by choice.
type beating struct {
	*testing.T
	*Leader
	number uint64
}

func newBeating(t *testing.T, more ...cluster.Server) *beating {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	store := &electorate{Store: *coordtest.NewLeader(h), more: more}
	l := newLeaderAmong(t, 300*time.Millisecond, store, store)
	l.leases.begin(coordtest.Term, time.Now(), time.Time{})
	l.leases.setReady(coordtest.Term)
	return &beating{T: t, Leader: l}
}

// request is b's next one. confirms is the term that it confirms as a voter.
func (b *beating) request(confirms uint64) []byte {
	b.number++
	n := b.store.State().Nodes["b"]
	data, err := json.Marshal(protocol.Renewal{
		Node: "b", ServerID: n.ServerID, Process: 1, Number: b.number, Lease: b.timing.Lease, Confirms: confirms,
		Progress: protocol.Progress{Applied: b.store.State().Index},
	})
	require.NoError(b, err)
	return data
}

// granted is the number of the request that the next heartbeat to b grants, or 0.
func (b *beating) granted() uint64 {
	g := b.GrantFor(b.serverOfB(), coordtest.Term)
	if g.Number > 0 && (g.Term != coordtest.Term || g.Bound == 0) {
		b.Errorf("grant %+v", g)
	}
	return g.Number
}

func (b *beating) serverOfB() string { return b.store.State().Nodes["b"].ServerID }

// Of three voters, the leader and the one that asks are a majority.
func TestAHeartbeatBringsTheGrantOfTheLastAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t)
		if got := b.granted(); got != 0 {
			t.Fatalf("request %d is granted, and there was none", got)
		}
		b.Confirmed(coordtest.Term, b.serverOfB(), time.Now(), b.request(coordtest.Term))
		if got := b.granted(); got != 1 {
			t.Errorf("request %d is granted, want 1", got)
		}
		if got := b.granted(); got != 0 {
			t.Errorf("request %d is granted twice", got)
		}
		b.Confirmed(coordtest.Term, b.serverOfB(), time.Now(), nil) // an answer without a request
		if got := b.granted(); got != 0 {
			t.Errorf("request %d is granted without one", got)
		}
	})
}

// Rule P2: the other voters' answers may be older than the request, and they may have elected
// another leader since. Only a heartbeat that begins after the request confirms this one.
func TestHeartbeatsUnderWayDoNotConfirmP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t, cluster.Server{ID: "id-e", Voter: true}, cluster.Server{ID: "id-f", Voter: true})
		early := time.Now()
		time.Sleep(time.Millisecond)
		b.Confirmed(coordtest.Term, b.serverOfB(), early, b.request(coordtest.Term))
		b.Confirmed(coordtest.Term, "id-e", early, nil)
		b.Confirmed(coordtest.Term, "id-f", early, nil)
		b.Confirmed(coordtest.Term-1, "id-e", time.Now(), nil)
		b.Confirmed(coordtest.Term, "id-d", time.Now(), nil) // it has no vote
		if got := b.granted(); got != 0 {
			t.Fatal("granted by answers that were under way")
		}
		b.Confirmed(coordtest.Term, "id-e", time.Now(), nil)
		if got := b.granted(); got != 1 {
			t.Errorf("request %d is granted, want 1", got)
		}
	})
}

// A node that knows of a later term does not confirm this leader by its request.
func TestARequestAloneConfirmsNobodyP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t)
		time.Sleep(time.Millisecond)
		b.Confirmed(coordtest.Term, b.serverOfB(), time.Now().Add(-time.Millisecond), b.request(0))
		if got := b.granted(); got != 0 {
			t.Error("granted without a majority")
		}
	})
}

// The leader needs a lease, too. The next heartbeat of another voter confirms it.
func TestTheLeadersOwnLeaseWaitsForAHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeating(t)
		early := time.Now()
		b.Confirmed(coordtest.Term, b.serverOfB(), early, nil)
		time.Sleep(time.Millisecond)
		own := b.store.State().Nodes["a"].ServerID
		b.Ask(coordtest.Term, protocol.Renewal{Node: "a", ServerID: own, Process: 1, Number: 7, Progress: protocol.Progress{Applied: b.store.State().Index}})
		b.Confirmed(coordtest.Term, b.serverOfB(), early, nil) // it was under way
		if g := b.GrantFor(own, coordtest.Term); g.Number > 0 {
			t.Fatalf("granted without a majority: %+v", g)
		}
		b.Confirmed(coordtest.Term, b.serverOfB(), time.Now(), nil)
		if g := b.GrantFor(own, coordtest.Term); g.Number != 7 {
			t.Errorf("request %d is granted, want 7", g.Number)
		}
	})
}
