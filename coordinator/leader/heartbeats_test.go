package leader

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// heartbeatFixture is node a, which leads and sends heartbeats to b, and to others by choice.
type heartbeatFixture struct {
	*testing.T
	*Leader
	number uint64
}

func newHeartbeatFixture(t *testing.T, more ...cluster.Server) *heartbeatFixture {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Join("b", 1)
	store := &fakeVoters{Store: *coordtest.NewLeader(h), more: more}
	l := newLeaderAmong(t, 300*time.Millisecond, store, store)
	l.leases.begin(coordtest.Term, time.Now(), time.Time{})
	l.leases.setReady(coordtest.Term)
	return &heartbeatFixture{T: t, Leader: l}
}

// request is b's next one. confirms is the term that it confirms as a voter.
func (f *heartbeatFixture) request(confirms uint64) []byte {
	f.number++
	n := f.store.State().Nodes["b"]
	data, err := json.Marshal(protocol.Renewal{
		Node: "b", ServerID: n.ServerID, Process: 1, Number: f.number, Lease: f.timing.Lease, Confirms: confirms,
		Applied: f.store.State().Index,
	})
	require.NoError(f, err)
	return data
}

// granted is the number of the request that the next heartbeat to b grants, or 0.
func (f *heartbeatFixture) granted() uint64 {
	g := f.GrantFor(f.serverOfB(), coordtest.Term)
	if g.Number > 0 && (g.Term != coordtest.Term || g.Bound == 0) {
		f.Errorf("grant %+v", g)
	}
	return g.Number
}

func (f *heartbeatFixture) serverOfB() string { return f.store.State().Nodes["b"].ServerID }

// Of three voters, the leader and the one that asks are a majority.
func TestAHeartbeatBringsTheGrantOfTheLastAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHeartbeatFixture(t)
		if got := f.granted(); got != 0 {
			t.Fatalf("request %d is granted, and there was none", got)
		}
		f.Confirmed(coordtest.Term, f.serverOfB(), time.Now(), f.request(coordtest.Term))
		assert.EqualValues(t, 1, f.granted(), "the request that is granted")
		if got := f.granted(); got != 0 {
			t.Errorf("request %d is granted twice", got)
		}
		f.Confirmed(coordtest.Term, f.serverOfB(), time.Now(), nil) // an answer without a request
		if got := f.granted(); got != 0 {
			t.Errorf("request %d is granted without one", got)
		}
	})
}

// Rule P2: the other voters' answers may be older than the request, and they may have elected
// another leader since. Only a heartbeat that begins after the request confirms this one.
func TestHeartbeatsUnderWayDoNotConfirmP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHeartbeatFixture(t, cluster.Server{ID: "id-e", Voter: true}, cluster.Server{ID: "id-f", Voter: true})
		early := time.Now()
		time.Sleep(time.Millisecond)
		f.Confirmed(coordtest.Term, f.serverOfB(), early, f.request(coordtest.Term))
		f.Confirmed(coordtest.Term, "id-e", early, nil)
		f.Confirmed(coordtest.Term, "id-f", early, nil)
		f.Confirmed(coordtest.Term-1, "id-e", time.Now(), nil)
		f.Confirmed(coordtest.Term, "id-d", time.Now(), nil) // it has no vote
		require.Zero(t, f.granted(), "granted by answers that were under way")
		f.Confirmed(coordtest.Term, "id-e", time.Now(), nil)
		if got := f.granted(); got != 1 {
			t.Errorf("request %d is granted, want 1", got)
		}
	})
}

// A node that knows of a later term does not confirm this leader by its request.
func TestARequestAloneConfirmsNobodyP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHeartbeatFixture(t)
		time.Sleep(time.Millisecond)
		f.Confirmed(coordtest.Term, f.serverOfB(), time.Now().Add(-time.Millisecond), f.request(0))
		assert.Zero(t, f.granted(), "granted without a majority")
	})
}

// The leader needs a lease, too. The next heartbeat of another voter confirms it.
func TestTheLeadersOwnLeaseWaitsForAHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHeartbeatFixture(t)
		early := time.Now()
		f.Confirmed(coordtest.Term, f.serverOfB(), early, nil)
		time.Sleep(time.Millisecond)
		own := f.store.State().Nodes["a"].ServerID
		f.Ask(coordtest.Term, protocol.Renewal{Node: "a", ServerID: own, Process: 1, Number: 7, Applied: f.store.State().Index})
		f.Confirmed(coordtest.Term, f.serverOfB(), early, nil) // it was under way
		if g := f.GrantFor(own, coordtest.Term); g.Number > 0 {
			t.Fatalf("granted without a majority: %+v", g)
		}
		f.Confirmed(coordtest.Term, f.serverOfB(), time.Now(), nil)
		if g := f.GrantFor(own, coordtest.Term); g.Number != 7 {
			t.Errorf("request %d is granted, want 7", g.Number)
		}
	})
}
