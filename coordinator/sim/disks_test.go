package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

// diskFault spoils a disk, and returns what repairs it.
type diskFault func(d *disk) (repair func())

func hungDisk(d *disk) func() { return d.stall() }

func fullDisk(d *disk) func() {
	d.set(func(d *disk) { d.full = true })
	return func() { d.set(func(d *disk) { d.full = false }) }
}

// slowDisk has each write take about so long. On a real disk, that is two syncs.
func slowDisk(write time.Duration) diskFault {
	return func(d *disk) func() {
		d.set(func(d *disk) { d.latency = write })
		return func() { d.set(func(d *disk) { d.latency = time.Millisecond }) }
	}
}

// spoil spoils the disks of the nodes.
func spoil(nodes []*node, f diskFault) (repair func()) {
	var repairs []func()
	for _, n := range nodes {
		repairs = append(repairs, f(n.disk))
	}
	return func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

// onAllDisks is a fault of a datastore that all nodes share.
func onAllDisks(f func(sim *simCluster) diskFault) func(*simCluster, *node, time.Duration) func() {
	return lasting(func(sim *simCluster, _ *node, _ time.Duration) func() { return spoil(sim.all(), f(sim)) })
}

// sharedDiskFaults hit all nodes at once.
func sharedDiskFaults() []fault {
	return []fault{
		// Buckets that are moved by hand twice in a row wait for the disk of the node in the middle.
		{"all disks slow", bounded(7), onAllDisks(func(sim *simCluster) diskFault { return slowDisk(sim.faultRandom.upTo(2 * sim.timing.Lease)) })},
		{"all disks hang", bounded(1), onAllDisks(func(*simCluster) diskFault { return hungDisk })},
		{"all disks full", bounded(1), onAllDisks(func(*simCluster) diskFault { return fullDisk })},
	}
}

// once runs a schedule on one cluster at the default lease. Two nodes survive each other.
func once(t *testing.T, nodes int, play func(sim *simCluster)) {
	t.Helper()
	s := setting{seed: 4 * option[uint64]("seed"), nodes: nodes, lease: 300 * time.Millisecond, debug: option[bool]("debug")}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	o := bubble(t, s, func(sim *simCluster) {
		if sim.startCluster() {
			time.Sleep(12 * sim.timing.Lease)
			play(sim)
			sim.settle("script", time.Minute)
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s\n%s", o.violation, o.story, o.violation)
	}
	t.Log(o.worst)
}

// setOut takes a node out or brings it in, as far as the leader can commit that.
func (sim *simCluster) setOut(n *node, out bool) {
	if leader := sim.leader(); leader != nil {
		cmd := cluster.Command{SetOut: &cluster.SetOut{Node: n.name, Out: out}}
		sim.operator.propose(leader, cmd, map[string]string{"out " + n.name: fmt.Sprint(out)})
	}
}

// undisturbed runs a schedule in which no bucket may be without a node for longer than a handoff takes,
// no node may be declared dead, and no agent may end.
func (sim *simCluster) undisturbed(what string, play func()) {
	var agents []*process
	for _, n := range sim.all() {
		agents = append(agents, n.running())
	}
	before := agents[0].store.State()
	sim.checker.setBound(what, sim.timing.Lease/5)
	play()
	if !sim.settle(what, time.Minute) {
		return
	}
	for i, n := range sim.all() {
		if n.running() != agents[i] {
			sim.checker.fail("%s: the agent of %s has ended", what, n.name)
		}
		if agents[0].store.State().Nodes[n.name].Changed != before.Nodes[n.name].Changed {
			sim.checker.fail("%s: %s was declared dead", what, n.name)
		}
	}
}

// Whatever the disks do, on one node or on all, every bucket is served. Each node is taken out and brought
// in again meanwhile.
func TestServingNeedsNoDiskP5P10(t *testing.T) {
	kinds := map[string]diskFault{"slow": slowDisk(time.Second), "hung": hungDisk, "full": fullDisk}
	victims := map[string]func(*simCluster) []*node{
		"all":      (*simCluster).all,
		"leader":   func(sim *simCluster) []*node { return []*node{sim.leader()} },
		"follower": func(sim *simCluster) []*node { return sim.followers()[:1] },
	}
	for _, nodes := range []int{2, 3} {
		for kind, f := range kinds {
			for who, choose := range victims {
				t.Run(fmt.Sprintf("%d/%s/%s", nodes, kind, who), func(t *testing.T) {
					once(t, nodes, func(sim *simCluster) {
						sim.undisturbed(kind+" disk", func() {
							repair := spoil(choose(sim), f)
							for _, n := range sim.all() {
								sim.setOut(n, true)
								time.Sleep(3 * time.Second)
								sim.setOut(n, false)
								time.Sleep(3 * time.Second)
							}
							repair()
							for _, n := range sim.all() {
								sim.setOut(n, false)
							}
						})
					})
				})
			}
		}
	}
}

// The proof that a leader commits once a minute at rest fails, and nothing happens.
func TestDisksHangForMinutesP10(t *testing.T) {
	testenv.Smoke(t)
	once(t, 3, func(sim *simCluster) {
		sim.undisturbed("all disks hang", func() {
			defer spoil(sim.all(), hungDisk)()
			time.Sleep(2 * time.Minute)
		})
	})
}

// A node is silent for a while and cannot be declared dead, because all disks hang. It answers again as soon
// as it is heard, and the leader does not give way to voters that can do no better.
func TestANodeReturnsWhileAllDisksHangP10(t *testing.T) {
	testenv.Smoke(t)
	once(t, 5, func(sim *simCluster) {
		defer spoil(sim.all(), hungDisk)()
		sim.checker.setBound("a node is stopped", 0)
		thaw := sim.followers()[0].running().freeze()
		time.Sleep(10 * sim.timing.Lease)
		thaw()
		sim.servedWithin(sim.timing.Lease)
	})
}

// The leader is cut off for a moment while all disks hang. Raft steps down and can elect nobody, but the
// voters still confirm the old term.
func TestLeasesOutlastRaftsLeadP2(t *testing.T) {
	testenv.Smoke(t)
	once(t, 3, func(sim *simCluster) {
		leader := sim.leader()
		defer spoil(sim.all(), hungDisk)()
		sim.checker.setBound("the leader is cut off", 0)
		heal := cutOff(sim, leader, 0)
		time.Sleep(2 * sim.timing.Lease)
		heal()
		sim.servedWithin(3 * sim.timing.Lease)
		sim.checker.setBound("no leader", sim.timing.Lease/10)
		time.Sleep(20 * sim.timing.Lease)
		if sim.checker.findGaps(); sim.leader() != nil {
			sim.checker.fail("the script did not work: a node leads")
		}
		sim.checker.setBound("the disks go on", bounded(4)(sim))
	})
}

// servedWithin demands that every bucket has a node after so long.
func (sim *simCluster) servedWithin(limit time.Duration) {
	time.Sleep(limit)
	if gaps := sim.checker.findGaps(); gaps != 0 {
		sim.checker.fail("I2: nobody opens %016x after %v", gaps, limit)
	}
}

// The leader dies soon after all disks have become slow, so nobody has measured them yet.
func TestElectionsAllowForSlowDisks(t *testing.T) {
	for _, c := range []struct {
		nodes        int
		write, limit time.Duration
	}{
		{nodes: 3, write: 200 * time.Millisecond, limit: 2500 * time.Millisecond},
		{nodes: 5, write: 200 * time.Millisecond, limit: 5 * time.Second},
		{nodes: 3, write: time.Second, limit: 15 * time.Second},
	} {
		t.Run(fmt.Sprint(c.nodes, "/", c.write), func(t *testing.T) {
			once(t, c.nodes, func(sim *simCluster) {
				for _, n := range sim.all() { // the limits are multiples of the time of a write
					n.disk.set(func(d *disk) { d.steady = true })
				}
				defer spoil(sim.all(), slowDisk(c.write))()
				old := sim.leader()
				sim.checker.setBound("the leader dies", c.limit)
				old.kill()
				sim.servedWithin(c.limit + sim.timing.Lease)
				sim.checker.setBound("it returns", 0)
				old.start()
			})
		})
	}
}

// A node dies, and its buckets go to one whose disk hangs. Clients wait for that one, and the others can
// commit, so it is declared dead, too.
func TestClientsWaitForANodeWhoseDiskHangsP5(t *testing.T) {
	testenv.Smoke(t)
	once(t, 5, func(sim *simCluster) {
		stuck, dead := sim.followers()[0], sim.followers()[1]
		defer stuck.disk.stall()()
		sim.checker.setBound("a death beside a disk that hangs", bounded(7)(sim))
		dead.kill()
		sim.servedWithin(10 * sim.timing.Lease)
		dead.start()
	})
}

// The node with the only vote of two cannot serve and cannot write that down. It ends, so that the other
// one answers for both.
func TestTheOnlyVoterCannotServeAndItsDiskHangs(t *testing.T) {
	once(t, 2, func(sim *simCluster) {
		voter := sim.leader()
		release := voter.disk.stall()
		sim.checker.setBound("no server and no disk", 0)
		voter.kernel.setNoCarrier(true)
		time.Sleep(time.Second)
		sim.servedWithin(12 * time.Second)
		voter.kernel.setNoCarrier(false)
		release()
	})
}

// Nodes are taken out and switched off one after another, the leader first. The last one serves, and the
// cluster grows again.
func TestAClusterShrinksToOneNode(t *testing.T) {
	stop := func(n *node) { // the vote stays while the agent may be restarting
		n.stop()
		time.Sleep(n.sim.timing.RestartLease * 11 / 10)
	}
	type shrinking struct {
		nodes int
		off   func(*node)
	}
	for _, c := range testenv.Repeats(shrinking{3, stop}, shrinking{3, (*node).kill}, shrinking{5, (*node).kill}) {
		once(t, c.nodes, func(sim *simCluster) {
			sim.checker.setBound("out and off", bounded(4)(sim))
			var off []*node
			for len(off) < c.nodes-1 && sim.checker.ok() {
				n := sim.leader()
				if n == nil {
					sim.checker.fail("no leader with %d nodes off", len(off))
					return
				}
				sim.setOut(n, true)
				if !sim.drained(n) {
					return
				}
				c.off(n)
				n.kernel.reboot()
				off = append(off, n)
				sim.servedWithin(2 * time.Second)
				sim.assertGone(n)
				if len(off) >= c.nodes-2 && !sim.hasWarning("will stop if") {
					sim.checker.fail("the status does not warn of the only vote, with %d nodes off", len(off))
				}
			}
			sim.servedWithin(15 * time.Second)
			sim.assertServes("the others are off", sim.allBut(off...)[0], everything)
			for _, n := range off {
				n.start()
				time.Sleep(time.Second)
				sim.setOut(n, false)
			}
			sim.awaitHealthy()
		})
	}
}

// assertGone demands that the status has a quorum, and shows a node as failed.
func (sim *simCluster) assertGone(n *node) {
	var s api.Status
	if leader := sim.leader(); leader != nil {
		s, _ = sim.status(leader)
	}
	failed := slices.ContainsFunc(s.Nodes, func(m api.NodeStatus) bool { return m.Name == n.name && m.State == api.StateFailed })
	if !s.Cluster.Quorum || !failed {
		sim.checker.fail("%s is off, and the status has %+v and %+v", n.name, s.Cluster, s.Nodes)
	}
}

// To restart the agent of a node that is out must not leave the cluster with a single vote.
func TestANodeThatIsOutKeepsItsVoteInARestart(t *testing.T) {
	once(t, 3, func(sim *simCluster) {
		n := sim.followers()[0]
		if sim.setOut(n, true); !sim.drained(n) {
			return
		}
		n.stop()
		time.Sleep(sim.timing.RestartLease / 2)
		if votes := voters(sim.leader().running().store.Servers()); votes != 3 {
			sim.checker.fail("%d voters are left while %s restarts", votes, n.name)
		}
		n.start()
		sim.setOut(n, false)
	})
}

// drained waits until a node that is out has no flows, as `out --wait` does.
func (sim *simCluster) drained(n *node) bool {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(sim.timing.Lease) {
		if st := n.running().store.State(); status.StateOf(st, st.Nodes[n.name]) == api.StateOut {
			return true
		}
	}
	sim.checker.fail("%s is not out after a minute", n.name)
	return false
}

// A site is shut down node by node without `out`. The two nodes that went first are a majority.
func TestAnyMajorityStartsAfterAShutdown(t *testing.T) {
	once(t, 3, func(sim *simCluster) {
		sim.checker.setBound("shutdown", 0)
		order := append(sim.followers(), sim.leader())
		for _, n := range order {
			n.stop()
			n.kernel.reboot()
			time.Sleep(16 * time.Second)
		}
		order[0].start()
		order[1].start()
		sim.servedWithin(20 * time.Second)
		order[2].start()
	})
}
