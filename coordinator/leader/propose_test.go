package leader

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// given is a cluster of a, b and c of weight 1 in which all eight buckets went
// from a to b, and a, which has flows there still, restarts.
func given(t *testing.T) *coordtest.History {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	h.Define("web", 8)
	h.Pin("0-7", "a")
	h.Pin("0-7", "b")
	h.Pin("0-7", "")
	h.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "a", For: 10 * time.Second, Process: 1}})
	return h
}

func TestAMoveByHandWaitsForNobodyThatRestarts(t *testing.T) {
	h := given(t)
	for name, tc := range map[string]struct {
		pin     cluster.Pin
		refused bool
	}{
		"a former owner restarts": {pin: cluster.Pin{Service: "web", Buckets: "3", Node: "c"}, refused: true},
		"it stays with its owner": {pin: cluster.Pin{Service: "web", Buckets: "3", Node: "b"}, refused: false},
		"unpinned":                {pin: cluster.Pin{Service: "web", Buckets: "3"}, refused: false},
		"no such service":         {pin: cluster.Pin{Service: "mail", Buckets: "3", Node: "c"}, refused: false}, // apply says so
		"no such bucket":          {pin: cluster.Pin{Service: "web", Buckets: "8", Node: "c"}, refused: false},
	} {
		err := checkMove(h.State, tc.pin)
		if refused := errors.Is(err, cluster.ErrRestarting); refused != tc.refused || err != nil && !strings.HasSuffix(err.Error(), ": a") {
			t.Errorf("%s: %v", name, err)
		}
	}
	h.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "a"}})
	assert.NoError(t, checkMove(h.State, cluster.Pin{Service: "web", Buckets: "3", Node: "c"}), "when a is back")
}

// proposeFixture is node a, which leads and knows its log. The cluster has the service web.
type proposeFixture struct {
	*Leader
	*coordtest.History
}

func newProposeFixture(t *testing.T) *proposeFixture {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	l := newLeader(t, 300*time.Millisecond, coordtest.NewLeader(h))
	l.leases.begin(coordtest.Term, time.Now(), time.Time{})
	l.leases.setReady(coordtest.Term)
	return &proposeFixture{l, h}
}

// A service that comes to an address with a restart of the agents takes the
// packets of ports that nobody named from the one that answered them: with a
// handoff, as by `earshot apply`.
func TestANewServiceBesideAnotherIsHandedItsPackets(t *testing.T) {
	f := newProposeFixture(t)
	f.Pin("0-3", "a")
	far := coordtest.Definition("elsewhere", 2)
	far.Address, far.MAC = netip.MustParsePrefix("192.0.2.77/24"), "01:00:5e:00:02:4d"
	for _, d := range []cluster.Definition{coordtest.Definition("mail", 2), far} {
		require.NoError(t, f.propose(t.Context(), cluster.Command{Define: &cluster.Define{Definition: d, Seed: 7}}))
	}
	assert.Equal(t, []string{"a"}, f.State.Services["mail"].Map.At(1).FormerOwners, "a has answered mail's bucket 1 as web")
	assert.Nil(t, f.State.Services["elsewhere"].Map.At(1).FormerOwners, "a bucket of another address")
}

// Where a service was removed, and one comes to its address again, every node is
// to have taken in the removal: one that has not answers still.
func TestServiceAddressIsReusedAfterAllAppliedRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newProposeFixture(t)
		f.Join("b", 1)
		web := f.State.Services["web"].Definition
		remove := cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: "web", Was: &web}}}
		add := cluster.ChangeServices{Changes: []cluster.ServiceChange{{Service: "web", Definition: &web, Seed: 9}}}
		require.NoError(t, f.propose(t.Context(), cluster.Command{ChangeServices: &remove}))
		removed := f.State.Index
		f.progress.Learn(protocol.ProgressOfAll{"a": {Applied: removed}, "b": {Applied: removed - 1}})
		require.ErrorIs(t, f.propose(t.Context(), cluster.Command{ChangeServices: &add}), protocol.ErrMayStillAnswer, "while b does not know that it went")
		time.AfterFunc(f.timing.Lease, func() { f.progress.Learn(protocol.ProgressOfAll{"b": {Applied: removed}}) })
		assert.NoError(t, f.propose(t.Context(), cluster.Command{ChangeServices: &add}), "when b knows")
		f.Join("c", 1) // nothing is known of it, and nothing comes back
		assert.NoError(t, f.propose(t.Context(), cluster.Command{Define: &cluster.Define{Definition: coordtest.Definition("mail", 2), Seed: 7}}))
	})
}

// All nodes of a new cluster propose the services of their configs. One entry is enough.
func TestNewServicesAreCommittedOnce(t *testing.T) {
	f := newProposeFixture(t)
	far := coordtest.Definition("elsewhere", 2)
	far.Address, far.MAC = netip.MustParsePrefix("192.0.2.77/24"), "01:00:5e:00:02:4d"
	var index uint64
	for i, names := range [][]string{{"elsewhere"}, {"web", "elsewhere"}} {
		fresh := &cluster.ChangeServices{Fresh: true}
		for _, name := range names {
			d := far
			d.Name = name
			fresh.Changes = append(fresh.Changes, cluster.ServiceChange{Service: name, Definition: &d, Seed: 7})
		}
		require.NoError(t, f.propose(t.Context(), cluster.Command{ChangeServices: fresh}), "%v", names)
		if now := f.store.State(); i == 0 {
			index = now.Index
		} else if now.Index != index || len(now.Services) != 2 {
			t.Errorf("entry %d after %d for services that are there", now.Index, index)
		}
	}
}
