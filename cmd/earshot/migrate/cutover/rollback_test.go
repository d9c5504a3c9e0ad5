package cutover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

const (
	onN1  = "keepalived-on-n1"
	onN2  = "keepalived-on-n2"
	lease = 700 * time.Millisecond
)

func failed(node string) func(*fakeAgent) {
	return func(a *fakeAgent) { a.setState(node, api.StateFailed) }
}

func TestBeginRollbackElectsOneNodeAndKeepsTheOthers(t *testing.T) {
	begin := func(ctx context.Context, c Cluster) error {
		first, err := c.BeginRollback(ctx)
		if err == nil && first != c.Node {
			return fmt.Errorf("%s is first", first)
		}
		return err
	}
	marked := []string{"web [keepalived-on-n1 n1 n2]", "in n1"}
	third := func(a *fakeAgent) { a.nodes = append(a.nodes, api.NodeStatus{Name: "n3"}) }
	runSteps(t, begin, []stepCase{
		{name: "the first", services: services(web(), follower()), changes: marked},
		{name: "a service for some nodes", services: services(web("n2")), prepare: third, changes: marked},
		{name: "again after a power loss", services: services(web(onN1, "n1", "n2")), prepare: third, changes: marked[1:]},
		{name: "again after it had excluded the others", services: services(web(withdrawn, "n1")), changes: marked},
		{name: "another node waits", services: services(web(onN2, "n1", "n2")), err: "n2 is first"},
		{name: "it waits beside a dead one", services: services(web(onN2, "n1", "n2")), prepare: func(a *fakeAgent) { third(a); failed("n3")(a) }, err: "n2 is first"},
		{name: "another node has died while it waited", services: services(web(onN2, "n1", "n2")), prepare: failed("n2"), changes: marked},
		{name: "another node has handed back", services: services(web(withdrawn, "n2")), prepare: failed("n2"), err: "n2 is first"},
		{name: "no status", services: services(web()), prepare: failing("Status"), err: errAgent.Error()},
		{name: "no leader", services: services(web()), prepare: failing("Apply"), err: errAgent.Error(), takes: stepLimit},
	})
}

func TestPrecedesTakesALostQuorumForADeath(t *testing.T) {
	if first := (Cluster{Node: "n1"}).Precedes(services(web(onN2, "n1", "n2")), api.Status{}); first != "" {
		t.Errorf("the node waits for %s", first)
	}
}

func TestPrecedesLooksAtAllServices(t *testing.T) {
	s := api.Status{Cluster: api.ClusterStatus{Quorum: true}}
	if first := (Cluster{Node: "n1"}).Precedes(services(follower(), web(onN2, "n1", "n2")), s); first != "n2" {
		t.Errorf("the node waits for %q", first)
	}
}

// draining gives n1 all buckets of web, and leaves n2 some connections.
func draining(a *fakeAgent, unfit string, until time.Duration) {
	a.setShare("web", "n1", api.ShareStatus{Own: "0-15", Flows: 9, Drain: "0", Unfit: unfit})
	a.setShare("web", "n2", api.ShareStatus{Drain: "8-15", Flows: 4, Unfit: unfit})
	a.after(until, func() { a.setShare("web", "n2", api.ShareStatus{Unfit: unfit}) })
}

func TestPinAllHereWaitsForTheOtherNodes(t *testing.T) {
	var counts []int
	pin := func(ctx context.Context, c Cluster) error {
		counts = nil
		return c.PinAllHere(ctx, func(n int) { counts = append(counts, n) })
	}
	begun := services(web(onN1, "n1", "n2"), db(onN1, "n1", "n2"), follower())
	pinned := []string{"pin web 0-15 to n1"}
	ofFailedNode := func(graceLeft int64) func(*fakeAgent) {
		return func(a *fakeAgent) {
			draining(a, "", time.Minute)
			failed("n2")(a)
			a.setShare("web", "n2", api.ShareStatus{Drain: "8-15", DrainLeftMS: graceLeft})
		}
	}
	unpinnable := func(why, ownOfN2 string) func(*fakeAgent) {
		return func(a *fakeAgent) {
			failing("Move")(a)
			a.setShare("web", "n1", api.ShareStatus{Own: "0", Unfit: why})
			a.setShare("web", "n2", api.ShareStatus{Own: ownOfN2, Unfit: "502"})
		}
	}
	mail := web(onN1, "n1", "n2")
	mail.Name = "mail"
	runSteps(t, pin, []stepCase{
		{name: "the first of two services drains", services: services(begun[0], mail), takes: time.Minute, changes: []string{pinned[0], "pin mail 0-15 to n1"},
			prepare: func(a *fakeAgent) {
				draining(a, "", time.Minute)
				a.setShare("mail", "n1", api.ShareStatus{Own: "0-15"})
			}},
		{name: "neither of two drains", services: services(begun[0], mail), changes: []string{pinned[0], "pin mail 0-15 to n1"},
			prepare: func(a *fakeAgent) {
				a.setShare("web", "n1", api.ShareStatus{Own: "0-15"})
				a.setShare("mail", "n1", api.ShareStatus{Own: "0-15"})
			}},
		{name: "the buckets come late", services: begun, takes: 5 * time.Second, changes: pinned,
			prepare: func(a *fakeAgent) {
				a.after(5*time.Second, func() { a.setShare("web", "n1", api.ShareStatus{Own: "0-15", Pinned: "0-15"}) })
			}},
		{name: "no node is fit", services: begun, prepare: func(a *fakeAgent) { draining(a, "502", time.Minute) }, takes: time.Minute, changes: pinned},
		{name: "no node is fit, and this one is worst off", services: begun, prepare: unpinnable("no carrier", "0-15"), err: "n1 cannot serve web: no carrier"},
		{name: "no node is fit, and the buckets come late", services: begun, takes: time.Second, changes: pinned,
			prepare: func(a *fakeAgent) {
				a.setShare("web", "n1", api.ShareStatus{Unfit: "502"})
				a.setShare("web", "n2", api.ShareStatus{Own: "0-15", Unfit: "502"})
				a.after(time.Second, func() { a.setShare("web", "n1", api.ShareStatus{Own: "0-15", Pinned: "0-15", Unfit: "502"}) })
			}},
		{name: "no node has the clients", services: begun, prepare: unpinnable("no carrier", ""), takes: patience},
		{name: "its check has no result yet", services: begun, takes: time.Minute, changes: pinned,
			prepare: func(a *fakeAgent) {
				unpinnable(cluster.AwaitsCheck, "0-15")(a)
				a.after(time.Minute, func() {
					clear(a.failures)
					a.setShare("web", "n1", api.ShareStatus{Own: "0-15"})
				})
			}},
		{name: "only this node is unfit", services: begun, prepare: func(a *fakeAgent) { a.setShare("db", "n1", api.ShareStatus{Unfit: "502"}) },
			err: "n1 cannot serve db: 502"},
		{name: "the grace of a failed node runs", services: begun, prepare: ofFailedNode(3000), takes: time.Minute, changes: pinned},
		{name: "the grace of a failed node waits for a client", services: begun, prepare: ofFailedNode(0), changes: pinned},
		{name: "the quorum is missing", services: begun, takes: time.Minute, changes: pinned,
			prepare: func(a *fakeAgent) {
				draining(a, "", 0)
				a.noQuorum = true
				a.after(time.Minute, func() { a.noQuorum = false })
			}},
		{name: "another command takes over", services: services(web(withdrawn, "n2")), err: "another command has changed"},
		{name: "no pin", services: begun, prepare: failing("Move"), err: errAgent.Error()},
		{name: "no services", services: begun, prepare: failing("KnownServices"), err: errAgent.Error()},
		{name: "no status", services: begun, prepare: failing("Status"), err: errAgent.Error()},
		{name: "connections drain", services: begun, prepare: func(a *fakeAgent) { draining(a, "", time.Minute) }, takes: time.Minute, changes: pinned},
	})
	assert.Equal(t, []int{4}, slices.Compact(counts), "it has counted %v connections", counts)
}

func TestPinAllHereEndsWithItsContext(t *testing.T) {
	runSteps(t, func(ctx context.Context, c Cluster) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second+pause)
		defer cancel()
		return c.PinAllHere(ctx, func(int) {})
	}, []stepCase{{name: "Ctrl-C", services: services(web(onN1, "n1", "n2")), err: "deadline", takes: time.Second, changes: []string{"pin web 0-15 to n1"}}})
}

func TestExcludeOthersGivesThemALeaseToLearnOfIt(t *testing.T) {
	begun := services(web(onN1, "n1", "n2"), db(onN1, "n1", "n2"), follower())
	begun[2].Nodes = []string{withdrawn, "n1"} // as its lead will have them
	roleComes := func(a *fakeAgent) {
		draining(a, "", 0)
		a.after(5*time.Second, func() { a.verdicts["db"] = api.ServiceStatus{ActiveNode: "n1"} })
	}
	runSteps(t, func(ctx context.Context, c Cluster) error { return c.ExcludeOthers(ctx) }, []stepCase{
		{name: "the role comes", services: begun, prepare: roleComes, takes: 5*time.Second + lease,
			changes: []string{"web [keepalived-again n1] drain=0s, db [keepalived-again n1]"}},
		{name: "another command has taken over", services: services(web(onN2, "n1", "n2")), err: "another command has changed"},
		{name: "a follower has no mark", services: services(begun[0], follower()), prepare: func(a *fakeAgent) { draining(a, "", time.Second) },
			takes: time.Second + lease, changes: []string{"web [keepalived-again n1] drain=0s"}},
		{name: "no leader", services: begun, prepare: failing("Apply"), err: errAgent.Error(), takes: stepLimit},
		{name: "no status", services: begun[:1], prepare: failing("Status"), err: errAgent.Error(), changes: []string{"web [keepalived-again n1] drain=0s"}},
	})
}

func TestCheckFitRefusesOnlyBesideANodeThatCanServe(t *testing.T) {
	for name, c := range map[string]struct {
		n2 api.NodeStatus
		// web and db are why n1 and n2 cannot serve them.
		web, db        [2]string
		refusal, fault string
	}{
		"this node is fit":           {},
		"its check has no result":    {web: [2]string{cluster.AwaitsCheck}},
		"only the other one is fit":  {db: [2]string{"502"}, refusal: "n1 cannot serve db: 502", fault: "db: 502"},
		"each fails another service": {web: [2]string{"", "503"}, db: [2]string{"502"}, refusal: "n1 cannot serve db: 502", fault: "db: 502"},
		"no node is fit":             {web: [2]string{"502", "503"}, fault: "web: 502"},
		"the other one is dead":      {n2: api.NodeStatus{State: api.StateFailed}, web: [2]string{"502"}, fault: "web: 502"},
		"the other is a witness":     {n2: api.NodeStatus{Role: api.RoleWitness}, web: [2]string{"502"}, fault: "web: 502"},
	} {
		t.Run(name, func(t *testing.T) {
			service := func(name string, unfit [2]string) api.ServiceStatus {
				return api.ServiceStatus{Name: name, Nodes: []api.ShareStatus{{Name: "n1", Unfit: unfit[0]}, {Name: "n2", Unfit: unfit[1]}}}
			}
			c.n2.Name = "n2"
			s := api.Status{Nodes: []api.NodeStatus{{Name: "n1"}, c.n2}, Services: []api.ServiceStatus{service("web", c.web), service("db", c.db)}}
			err := Cluster{Node: "n1"}.CheckFit(s)
			testenv.ContainsOrEmpty(t, err, c.refusal)
			testenv.ContainsOrEmpty(t, Cluster{Node: "n1"}.Fault(s), c.fault)
			if err != nil && !strings.Contains(hint.Of(err), "begin on n2") {
				t.Errorf("hint %q", hint.Of(err))
			}
		})
	}
}

func TestRestoreSharesUndoesOnlyThisNodesRollback(t *testing.T) {
	pinned := api.Status{Services: []api.ServiceStatus{
		{Name: "web", Nodes: []api.ShareStatus{{Name: "n1"}, {Name: "n2", Pinned: "7"}}},
		{Name: "db6", Nodes: []api.ShareStatus{{Name: "n2", Pinned: "0"}}},
	}}
	restore := func(before ...cluster.Definition) func(context.Context, Cluster) error {
		return func(ctx context.Context, c Cluster) error { return c.RestoreShares(ctx, SharesOf(before, pinned)) }
	}
	begun, cut := services(web(onN1, "n1", "n2"), db(onN1, "n1", "n2")), services(web(withdrawn, "n1"))
	cut[0].Drain = 0
	runSteps(t, restore(db("n2"), web("n1", "n2"), follower()), []stepCase{
		{name: "while it waits", services: begun, changes: []string{"unpin web 0-15", "web [n1 n2], db [n2]", "pin web 7 to n2"}},
		{name: "after --now", services: cut, changes: []string{"unpin web 0-15", "web [n1 n2] drain=1m0s", "pin web 7 to n2"}},
		{name: "another node's", services: services(web(onN2, "n1", "n2"))},
		{name: "before it has begun", services: services(web())},
		{name: "no services", services: begun, prepare: failing("KnownServices"), err: errAgent.Error()},
		{name: "no move", services: begun, prepare: failing("Move"), err: errAgent.Error()},
		{name: "no change", services: begun, prepare: failing("Apply"), err: errAgent.Error(), takes: stepLimit, changes: []string{"unpin web 0-15"}},
	})
	runSteps(t, restore(begun...), []stepCase{{name: "after an earlier one", services: begun, changes: []string{"unpin web 0-15", "web [], db []"}}})
}

func TestAwaitEndFollowsOnlyANodeThatHasHandedBack(t *testing.T) {
	waits := 0
	await := func(ctx context.Context, c Cluster) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		return c.AwaitEnd(ctx, "n2", func() { waits++ })
	}
	later := func(edits ...func(*fakeAgent)) func(*fakeAgent) {
		return func(a *fakeAgent) {
			a.after(time.Minute, func() {
				for _, edit := range edits {
					edit(a)
				}
			})
		}
	}
	becomes := func(d cluster.Definition) func(*fakeAgent) { return func(a *fakeAgent) { a.services[0] = d } }
	handsBack := becomes(web(withdrawn, "n2"))
	begun := services(web(onN2, "n1", "n2"))
	runSteps(t, await, []stepCase{
		{name: "it hands back", services: begun, prepare: later(handsBack, failed("n2")), takes: time.Minute},
		{name: "it hands back, and was the leader", services: begun, prepare: later(handsBack, failing("Status")), takes: time.Minute},
		{name: "its agent still runs", services: begun, prepare: later(handsBack), err: "deadline", takes: 2 * time.Minute},
		{name: "it dies while it waits", services: begun, prepare: later(failed("n2")), err: "n2 has failed before", takes: time.Minute},
		{name: "it gives up", services: begun, prepare: later(becomes(web())), err: "given up on n2", takes: time.Minute},
		{name: "this node's agent ends", services: begun, prepare: later(failing("KnownServices")), takes: time.Minute},
	})
	assert.NotZero(t, waits, "it has not said that it waits")
}
