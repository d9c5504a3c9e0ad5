package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/coordtest"
	"earshot/coordinator/event"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// noClientsNode claims, and has heard no client while lonely is set.
type noClientsNode struct {
	claimingNode
	since         time.Time
	lonely, hears bool
}

func (n *noClientsNode) ClaimsFor() (string, time.Time) { return n.silent, n.since }
func (n *noClientsNode) HearsNobody() bool              { return n.lonely }
func (n *noClientsNode) Hears(string) bool              { return n.hears }

// claimedStore serves by a claim that its log lacks.
type claimedStore struct {
	idleStore
	logged *cluster.State
}

func (s claimedStore) Newest() *cluster.State { return s.logged }

// claimOfA has three nodes, a service web with last_node and a service db with fence.
func claimOfA(t *testing.T) claimedStore {
	h := coordtest.NewHistory(t)
	for _, name := range []string{"a", "b", "c"} {
		h.Join(name, 1)
	}
	h.Define("db", 3)
	h.Define("web", 3)
	h.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossLastNode })
	h.Replan()
	logged := h.State
	for c, more := plan.EnterClaim(h.State, "a", h.Term); more; c, more = plan.EnterClaim(h.State, "a", h.Term) {
		h.Must(c)
	}
	return claimedStore{idleStore{h.State}, logged}
}

func TestAClaimantWithoutClientsSaysNothingOfTheOthers(t *testing.T) {
	for hears, want := range map[bool]string{false: "a hears no peer and no client", true: "a hears no client, and too few nodes"} {
		node := &noClientsNode{silent: "b, c", lonely: true, hears: hears}
		r := Reporter{Name: "a", Node: node, Store: claimOfA(t), Progress: protocol.NewProgressBoard()}
		s := r.Status(t.Context())
		if len(s.Details) != 1 || !strings.HasPrefix(s.Details[0].Text, want) || strings.Contains(s.Details[0].Remedy, "recover") {
			t.Errorf("warnings: %+v", s.Details)
		}
		if s.Cluster.Served != api.ServedUnknown || !s.Cluster.HearsNobody || s.Cluster.Survivor != "a" {
			t.Errorf("%+v", s.Cluster)
		}
		r.TrustsClaim = true
		if v := r.Local().Services[0].Verdict; v.Served != api.ServedNone {
			t.Errorf("for the metrics, db is %+v", v)
		}
		for i, why := range []string{"a does not serve it", "no client has reached a"} {
			if v := s.Services[i].Verdict; v.Served != api.ServedUnknown || !strings.HasPrefix(v.Why, why) {
				t.Errorf("%s: %+v", s.Services[i].Name, v)
			}
		}
	}
}

func TestNoNodeFailsBeforeAClientConfirmsTheClaim(t *testing.T) {
	const lease = time.Second
	claim, began := claimOfA(t), time.Now()
	o, node, hub := observerOf(claim.logged), &noClientsNode{since: began}, &event.Hub{}
	o.Node, o.Events, o.Progress, o.Timing.Lease = node, hub, protocol.NewProgressBoard(), lease
	node.granted = true
	o.observe(began)
	listener, err := hub.Listen()
	require.NoError(t, err)
	o.Store, node.silent, node.granted = claim, "b, c", false
	var history []event.Event
	for i, step := range []struct {
		lonely, heardNobody bool
		after               time.Duration
		want                string
	}{
		{lonely: true, after: lease / 2, want: "[]"},
		{lonely: true, heardNobody: true, after: lease, want: "[survive a warning survivor]"},
		{lonely: true, heardNobody: true, after: 2 * lease, want: "[]"},
		{after: 3 * lease, want: "[fail b fail c warning fenced cleared only_vote cleared survivor]"},
	} {
		node.lonely = step.lonely
		o.observe(began.Add(step.after))
		var got []string
		for _, e := range listener.Take() {
			history = append(history, e)
			lost := e.Type == event.Lose && e.Node != "a" && step.lonely
			if lost || slices.Contains([]event.Type{event.Survive, event.Fail, event.Warning, event.Cleared}, e.Type) {
				got = append(got, string(e.Type), e.Node+e.Code)
			}
		}
		assert.Equal(t, step.want, fmt.Sprint(got), "step %d", i)
		assert.Equal(t, step.heardNobody, HeardNobody(history), "step %d: it has heard nobody", i)
		if HeardNobody(append(slices.Clone(history), event.Event{Type: event.Start})) {
			t.Errorf("step %d: the warning of an earlier agent counts", i)
		}
	}
}
