package cutover

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

const (
	pending   = "keepalived"
	withdrawn = "keepalived-again"
)

func TestDefineUnassignedGivesTheServicesToNoNode(t *testing.T) {
	given := services(web("n1", "n2"), db(), follower())
	given[0].LocalCheck, given[1].Managed = true, true
	define := func(ctx context.Context, c Cluster) error { return c.DefineUnassigned(ctx, given) }
	runSteps(t, define, []stepCase{
		{name: "a new cluster", changes: []string{"web [keepalived], db [keepalived], db6 []"}},
		{name: "a refusal", prepare: func(a *fakeAgent) { a.plan.Refused = "too many" }, err: "too many"},
		{name: "no plan", prepare: failing("PlanServices"), err: errAgent.Error()},
	})
	inBubble(t, nil, func(t *testing.T, c Cluster, a *fakeAgent) {
		assert.NoError(t, define(t.Context(), c))
		for i, d := range a.services {
			if d.LocalCheck != given[i].LocalCheck || d.Managed != given[i].Managed {
				t.Errorf("%s has local_check %t, managed %t", d.Name, d.LocalCheck, d.Managed)
			}
		}
	})
}

func TestChecksCountOnlyASuccess(t *testing.T) {
	const checkTime = 7 * time.Second
	// The other node and the other service have the opposite result.
	trial := func(serves, why string) func(*fakeAgent) {
		other := api.TrialYes
		if serves == api.TrialYes {
			other = api.TrialNo
		}
		return func(a *fakeAgent) {
			a.plan.Services = []api.ServiceChange{
				{Name: "db", Nodes: []api.Trial{{Node: "n1", Serves: other}}},
				{Name: "web", Nodes: []api.Trial{{Node: "n2", Serves: other}, {Node: "n1", Serves: serves, Why: why}}},
			}
		}
	}
	unknownUntil := func(d time.Duration, then func(*fakeAgent)) func(*fakeAgent) {
		return func(a *fakeAgent) {
			trial(api.TrialUnknown, "no result")(a)
			a.after(d, func() { then(a) })
		}
	}
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.TestChecks(ctx, []string{"web"}, checkTime) }, []stepCase{
		{name: "a success", prepare: trial(api.TrialYes, "")},
		{name: "a failure", prepare: trial(api.TrialNo, "exit status 1"), err: "n1 could not serve web: exit status 1"},
		{name: "a slow success", prepare: unknownUntil(checkTime, trial(api.TrialYes, "")), takes: checkTime},
		{name: "a slow failure", prepare: unknownUntil(checkTime, trial(api.TrialNo, "502")), err: "502", takes: checkTime},
		{name: "no verdict", prepare: trial(api.TrialUnknown, "no result"), err: "no result", takes: checkTime + patience},
		{name: "no trial", err: "has not tried"},
		{name: "a refused plan", prepare: func(a *fakeAgent) { a.plan.Refused = "too many" }, err: "too many"},
		{name: "no plan", prepare: failing("PlanApply"), err: errAgent.Error()},
	})
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.TestChecks(ctx, []string{"web", "db"}, checkTime) }, []stepCase{
		{name: "a second service fails", prepare: trial(api.TrialYes, ""), err: "n1 could not serve db"},
	})
}

func TestAwaitSignalEndsWhenTheMasterBringsTheBackupIn(t *testing.T) {
	const later = time.Minute
	at := func(edit func(*fakeAgent)) func(*fakeAgent) {
		return func(a *fakeAgent) { a.after(later, func() { edit(a) }) }
	}
	out := []string{"out=true"}
	waiting := services(web(pending))
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.AwaitSignal(ctx) }, []stepCase{
		{name: "the signal", services: waiting, prepare: at(func(a *fakeAgent) { a.setState("n1", api.StateIn) }), takes: later, changes: out},
		{name: "no signal", services: waiting, prepare: slowly, err: "have not joined in time", takes: JoinLimit, changes: out},
		{name: "the master gives up", services: waiting, prepare: at(func(a *fakeAgent) { a.services[0] = web(withdrawn) }),
			err: ErrWithdrawn.Error(), takes: later, changes: out},
		{name: "the master dies", services: waiting, prepare: at(func(a *fakeAgent) { a.setState("n2", api.StateFailed) }),
			err: "n2 is down", takes: later + patience - pause, changes: out},
		{name: "the quorum is lost", services: waiting, prepare: at(func(a *fakeAgent) { a.noQuorum = true }),
			err: "has lost the other nodes", takes: later + patience - pause, changes: out},
		{name: "the leader's status does not come", services: waiting, prepare: at(func(a *fakeAgent) { a.statusHangs = true }),
			err: "n2 does not answer", takes: later + patience, changes: out},
		{name: "the agent ends", services: waiting, prepare: at(failing("KnownServices")),
			err: errAgent.Error(), takes: later + patience - pause, changes: out},
		{name: "it cannot go out", services: waiting, prepare: failing("Wish"), err: errAgent.Error()},
	})
}

func TestAwaitOutlastsAShortElection(t *testing.T) {
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.AwaitCommit(ctx, 0) }, []stepCase{{
		name: "one second", services: services(web(pending, "n2")), takes: 9 * time.Second,
		prepare: func(a *fakeAgent) {
			a.after(5*time.Second, func() { a.noQuorum = true })
			a.after(6*time.Second, func() { a.noQuorum = false })
			a.after(9*time.Second, func() { a.services[0] = web() })
		},
	}})
}

func TestSignalWaitsForAllBackups(t *testing.T) {
	var joined []string
	signal := func(ctx context.Context, c Cluster) error {
		joined = nil
		return c.Signal(ctx, 2, func(node string) { joined = append(joined, node) })
	}
	one := func(a *fakeAgent) { a.setState("n2", api.StateOut) }
	both := func(a *fakeAgent) {
		one(a)
		a.after(time.Minute, func() { a.nodes = append(a.nodes, api.NodeStatus{Name: "n3", State: api.StateOut}) })
	}
	runSteps(t, signal, []stepCase{
		{name: "one is missing", prepare: func(a *fakeAgent) { one(a); slowly(a) }, err: "1 of 2 backups", takes: JoinLimit},
		{name: "no signal passes", prepare: func(a *fakeAgent) { both(a); failing("In")(a) }, err: errAgent.Error(), takes: time.Minute},
		{name: "both join", prepare: both, takes: time.Minute, changes: []string{"in n2", "in n3"}},
	})
	if !slices.Equal(joined, []string{"n2", "n3"}) {
		t.Errorf("%v have joined", joined)
	}
}

func TestTakeAddressesPinsOnlyWhatThisNodeServes(t *testing.T) {
	both := services(web(pending), db(pending))
	serves := func(node, own string) func(*fakeAgent) {
		return func(a *fakeAgent) {
			a.after(time.Second, func() { a.setShare("web", node, api.ShareStatus{Own: own}) })
		}
	}
	const taken = "web [keepalived n1]"
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.TakeAddresses(ctx, []netip.Addr{webIP}) }, []stepCase{
		{name: "all buckets", services: both, prepare: serves("n1", "0-15"), takes: time.Second, changes: []string{taken, "pin web 0-15 to n1"}},
		{name: "no bucket", services: both, err: "n1 does not serve web", takes: stepLimit, changes: []string{taken}},
		{name: "some buckets", services: both, prepare: serves("n1", "0-14"), err: "n1 does not serve web", takes: stepLimit, changes: []string{taken}},
		{name: "another node's buckets", services: both, prepare: serves("n2", "0-15"), err: "n1 does not serve web", takes: stepLimit, changes: []string{taken}},
		{name: "a failed check", services: both, prepare: func(a *fakeAgent) { a.setShare("web", "n1", api.ShareStatus{Unfit: "502"}) },
			err: "502", takes: stepLimit, changes: []string{taken}},
		{name: "no pin", services: both, prepare: func(a *fakeAgent) { serves("n1", "0-15")(a); failing("Move")(a) },
			err: errAgent.Error(), takes: time.Second, changes: []string{taken}},
		{name: "no services", services: both, prepare: failing("KnownServices"), err: errAgent.Error()},
		{name: "after a withdrawal", services: services(web(withdrawn)), err: ErrWithdrawn.Error()},
		{name: "another command is faster once", services: both, takes: time.Second, changes: []string{taken, "pin web 0-15 to n1"},
			prepare: func(a *fakeAgent) {
				failing("Apply")(a)
				a.after(time.Second/2, func() { clear(a.failures) })
				serves("n1", "0-15")(a)
			}},
	})
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.TakeAddresses(ctx, []netip.Addr{webIP, dbIP}) }, []stepCase{{
		name: "a role, too", services: both, takes: time.Second,
		prepare: func(a *fakeAgent) {
			serves("n1", "0-15")(a)
			a.verdicts["db"] = api.ServiceStatus{ActiveNode: "n1"}
		},
		changes: []string{taken + ", db [keepalived n1]", "pin db 0-0 to n1", "pin web 0-15 to n1"},
	}})
}

func TestServedByNeedsTheServiceInTheStatus(t *testing.T) {
	assert.ErrorContains(t, view{}.servedBy("web", "n1"), "n1 does not serve web")
}

func TestShareWaitsUntilEachAddressIsTaken(t *testing.T) {
	taken := services(web(pending, "n1"), db(pending, "n2"), follower())
	pinWeb := func(a *fakeAgent) { a.setShare("web", "n1", api.ShareStatus{Pinned: "0-15"}) }
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.Share(ctx, services(db("n3"), web())) }, []stepCase{
		{name: "all are", services: taken, takes: time.Second, changes: []string{"web [keepalived n1 n2], db [keepalived n2 n3]"},
			prepare: func(a *fakeAgent) {
				pinWeb(a)
				a.after(time.Second, func() { a.setShare("db", "n2", api.ShareStatus{Pinned: "0"}) })
				a.verdicts["db6"] = api.ServiceStatus{Follows: "db"}
			}},
		{name: "one is not", services: taken, prepare: pinWeb, err: "no node has taken 10.0.0.30 over", takes: stepLimit},
	})
}

func TestAwaitSharedWaitsForTheAddressOnThisMachine(t *testing.T) {
	await := func(ctx context.Context, c Cluster) error {
		began := time.Now()
		return c.AwaitShared(ctx, []netip.Addr{webIP}, func(netip.Addr) bool { return time.Since(began) >= 3*time.Second })
	}
	becomes := func(d cluster.Definition) func(*fakeAgent) {
		return func(a *fakeAgent) { a.after(time.Second, func() { a.services[0] = d }) }
	}
	taken := services(web(pending, "n2"), db(pending, "n1"))
	runSteps(t, await, []stepCase{
		{name: "it is shared", services: taken, prepare: becomes(web(pending, "n1", "n2")), takes: 3 * time.Second},
		{name: "it is for other nodes", services: taken[:1], prepare: becomes(web("n2")), takes: time.Second},
		{name: "it is never shared", services: taken, err: "has not shared", takes: 2 * stepLimit},
	})
}

func TestAwaitCommitHasALimit(t *testing.T) {
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.AwaitCommit(ctx, time.Minute) }, []stepCase{
		{name: "no commit", services: services(web(pending, "n1", "n2")), err: "has not finished", takes: 6*stepLimit + time.Minute},
	})
}

func TestUnpinKeepsTheRoleOfAMasterThatPreempted(t *testing.T) {
	all := services(web(), db(), follower())
	unpin := func(served, preempted []netip.Addr) func(context.Context, Cluster) error {
		return func(ctx context.Context, c Cluster) error { return c.Unpin(ctx, served, preempted) }
	}
	every := []netip.Addr{webIP, dbIP, follower().Address.Addr()}
	runSteps(t, unpin(every, nil), []stepCase{
		{name: "a master with nopreempt", services: all, changes: []string{"unpin web 0-15", "unpin db 0-0"}},
		{name: "no services", services: all, prepare: failing("KnownServices"), err: errAgent.Error()},
		{name: "no move", services: all, prepare: failing("Move"), err: errAgent.Error()},
	})
	runSteps(t, unpin(every, every[:2]), []stepCase{{name: "a master that preempted", services: all, changes: []string{"unpin web 0-15"}}})
	runSteps(t, unpin(nil, nil), []stepCase{{name: "a backup", services: all, changes: []string{"unpin web 0-15"}}})
}

func TestWithdrawLeavesEachAddressWithItsClients(t *testing.T) {
	withdraw := func(ctx context.Context, c Cluster) error {
		if c.Withdraw(ctx) {
			return ErrCommitted
		}
		return nil
	}
	inTest := services(web(pending, "n1", "n2"), db(pending, "n1", "n2"), follower())
	runSteps(t, withdraw, []stepCase{
		{name: "before the takeover", services: services(web(pending)), changes: []string{"web [keepalived-again]"}},
		{name: "during the test", services: inTest, changes: []string{"web [keepalived-again n2], db [keepalived-again n1]"},
			prepare: func(a *fakeAgent) {
				a.setShare("web", "n2", api.ShareStatus{Own: "0-15"})
				a.setShare("db", "n1", api.ShareStatus{Waiting: "0"})
			}},
		{name: "after another command's", services: services(web(withdrawn, "n2"))},
		{name: "after the commit", services: services(web()), err: ErrCommitted.Error()},
		{name: "the commit wins the race", services: inTest, err: ErrCommitted.Error(), takes: pause,
			prepare: func(a *fakeAgent) {
				failing("Apply")(a)
				a.after(pause/2, func() { a.services = services(web(), db()) })
			}},
		{name: "after the commit, and the status does not come", services: services(web()), prepare: func(a *fakeAgent) { a.statusHangs = true },
			err: ErrCommitted.Error(), takes: time.Second},
		{name: "without a quorum", services: inTest, prepare: failing("Apply"), takes: time.Second},
	})
}
