package leader

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestWhichLastNodesClaimCountsL6(t *testing.T) {
	st := &cluster.State{Nodes: map[string]cluster.Node{"w": {Witness: true}}}
	claims := func(node string) protocol.Renewal { return protocol.Renewal{Node: node, LastNode: true} }
	waits := func(node string) protocol.Renewal { return protocol.Renewal{Node: node, NoLease: true} }
	type renewals = []protocol.Renewal // two in a lease
	for name, c := range map[string]struct {
		heard renewals
		want  string
	}{
		"the others wait":         {renewals{claims("a"), waits("b")}, "a"},
		"it goes on":              {renewals{claims("a"), claims("a"), waits("b")}, "a"},
		"it has fallen silent":    {renewals{claims("a"), waits("b"), waits("b")}, ""},
		"it has yielded":          {renewals{claims("a"), waits("a")}, ""},
		"a second claimant":       {renewals{claims("a"), claims("b")}, "a"},
		"which outlasts it":       {renewals{claims("a"), claims("b"), claims("b")}, "b"},
		"a node serves":           {renewals{{Node: "b"}, claims("a")}, ""},
		"a node has served":       {renewals{{Node: "b"}, claims("a"), claims("a")}, "a"},
		"a witness has a lease":   {renewals{claims("a"), {Node: "w"}}, "a"},
		"a node wants to restart": {renewals{claims("a"), {Node: "b", RestartLease: time.Minute}}, "a"},
	} {
		var last lastNodeClaim
		now := time.Now()
		for _, r := range c.heard {
			now = now.Add(time.Second / 2)
			last.observe(now, time.Second, st, r)
		}
		assert.Equal(t, c.want, last.claimant(now, time.Second), name)
	}
}

func TestNobodyGetsALeaseUntilTheLogHasTheClaimL6(t *testing.T) {
	f := newLeaseTableFixture(t)
	f.history.Must(cluster.Command{Join: &cluster.Join{Name: "w", ServerID: "w", Witness: true}})
	l := &Leader{store: coordtest.NewStore(f.history), timing: f.table.timing}
	l.leases.timing = l.timing
	f.of(l)
	assertAnswer := func(node string, want error) {
		t.Helper()
		r := protocol.Renewal{Node: node, ServerID: f.history.State.Nodes[node].ServerID, LastNode: node == "a", NoLease: node != "a"}
		if err := l.checkLastNode(f.now, r); !errors.Is(err, want) {
			t.Errorf("%s gets %v, want %v", node, err, want)
		}
	}
	f.pass(1000)
	_ = l.checkLastNode(f.now, protocol.Renewal{Node: "a", ServerID: "a forgotten disk", LastNode: true})
	assertAnswer("b", nil)
	assertAnswer("a", errClaims)
	assertAnswer("b", errLastNodeServes)
	assertAnswer("w", nil)
	f.requireDead("all but the claimant", "b", "c", "w")
	f.history.Die("b")
	assertAnswer("a", errClaims)
	f.history.Die("c")
	assertAnswer("a", nil)
	assertAnswer("b", errLastNodeServes)
}

func TestALastNodeGetsAGrantBesideANodeThatServesL6L7(t *testing.T) {
	withLeader(t, "b claims", func(f *leaderFixture) {
		r := f.request("b")
		r.Claims, r.LastNode = true, true
		assert.ErrorIs(f.t, f.renew(r), errClaims, "alone")
		assert.Equal(f.t, "b", f.claimant(), "claimant")
		assert.NoError(f.t, f.renew(f.request("a")), "a serves")
		assert.NoError(f.t, f.renew(r), "beside it")
	})
}

func TestANodeThatListensForClaimsMayLeaveItsGrantsUnusedL5(t *testing.T) {
	withLeader(t, "b joins", func(f *leaderFixture) {
		r := f.request("b")
		r.NoLease, r.HoldsBack = true, true
		for range 6 {
			assert.NoError(f.t, f.renew(r), "grant")
			time.Sleep(fixtureLease / 2)
		}
	})
}

func TestARivalIsSparedUntilItCouldHaveReturnedL6(t *testing.T) {
	var s claimLockouts
	asked := time.Now()
	s.note(asked.Add(-time.Second), "a")
	s.note(asked, "a")
	end := asked.Add(returnWithin * time.Second)
	if before, after := s.nodes(end.Add(-1), time.Second), s.nodes(end, time.Second); len(before) != 1 || len(after) != 0 {
		t.Errorf("spares %v until its time is over, and then %v", before, after)
	}
}

// The claim is committed as the death of b, which has rebooted during a restart.
func TestAClaimDoesNotWaitForARestartLeaseThatIsOverL6V4(t *testing.T) {
	const restart = 20 * fixtureLease
	const settled = 2 * fixtureLease // the wait for a former leader's grants is over
	for name, c := range map[string]struct {
		change func(*protocol.Renewal)
		over   bool
	}{
		"its kernel has no lease":  {change: func(*protocol.Renewal) {}, over: true},
		"its kernel has the lease": {change: func(r *protocol.Renewal) { r.Restarting = true }, over: false},
		"the same process asks":    {change: func(r *protocol.Renewal) { r.Process = 1 }, over: false},
		"an earlier life asks":     {change: func(r *protocol.Renewal) { r.KnownRestarts = []int64{7} }, over: false},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			f.history.Must(cluster.Command{RestartLease: &cluster.RestartLease{Node: "b", For: restart, Process: 1}})
			time.Sleep(settled)
			claim := f.request("a")
			claim.Claims, claim.LastNode = true, true
			assert.ErrorIs(f.t, f.renew(claim), errClaims, "the claimant")
			r := f.request("b")
			r.NoLease, r.Process, r.KnownRestarts = true, 2, []int64{1}
			c.change(&r)
			assert.ErrorIs(f.t, f.renew(r), errLastNodeServes, "the other node")
			if c.over {
				f.assertDeathAfter(fixtureWait)
				return
			}
			time.Sleep(restart - settled)
			assert.False(f.t, f.declaresB(), "dead during its restart lease")
		})
	}
}

func TestRefusedRequestsDoNotDelayTheDeathThatAClaimNeedsL6(t *testing.T) {
	withLeader(t, "b asks again", func(f *leaderFixture) {
		r := f.request("b")
		r.NoLease = true
		assert.NoError(f.t, f.renew(r), "before the claim")
		time.Sleep(fixtureLease / 2)
		claim := f.request("a")
		claim.Claims, claim.LastNode = true, true
		assert.ErrorIs(f.t, f.renew(claim), errClaims, "the claimant")
		assert.ErrorIs(f.t, f.renew(r), errLastNodeServes, "during the claim")
		f.assertDeathAfter(fixtureWait - fixtureLease/2)
	})
}

func TestANodeThatHasNeverLedNotesNoRestartL6V4(t *testing.T) {
	h := coordtest.ShorterLease(t)
	l := &Leader{store: coordtest.NewStore(h), timing: protocol.Timing{Lease: fixtureLease}}
	now := time.Now()
	_ = l.checkLastNode(now, protocol.Renewal{Node: "a", ServerID: "id-a", LastNode: true})
	err := l.checkLastNode(now, protocol.Renewal{Node: "b", ServerID: "id-b", NoLease: true, Process: 2})
	if !errors.Is(err, errLastNodeServes) || len(l.leases.nodes) > 0 {
		t.Errorf("b gets %v, and the table has %v", err, l.leases.nodes)
	}
}

func TestRivalsThatRunKeepTheServicesBesideALastNodesClaimL6(t *testing.T) {
	withLeader(t, "b and c ask, and d is silent", func(f *leaderFixture) {
		f.history.Join("c", 1)
		f.history.Join("d", 1)
		f.history.Define("db", 4)
		f.history.Change("web", func(d *cluster.Definition) { d.QuorumLoss = cluster.QuorumLossLastNode })
		f.history.Replan()
		for range 6 {
			for _, node := range []string{"a", "b", "c"} {
				r := f.request(node)
				r.Claims, r.LastNode, r.NoLease = node == "a", node == "a", node != "a"
				_ = f.renew(r) // refused until the log has the claim
			}
			time.Sleep(fixtureLease / 2)
			f.enterClaim(f.t.Context())
		}
		assert.Equal(f.t, "map[a:4]", fmt.Sprint(f.history.Counts("web")), "web")
		assert.Equal(f.t, "map[a:2 b:1 c:1]", fmt.Sprint(f.history.Counts("db")), "db")
	})
}
