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
func onAllDisks(f func(w *world) diskFault) func(*world, *node, time.Duration) func() {
	return lasting(func(w *world, _ *node, _ time.Duration) func() { return spoil(w.all(), f(w)) })
}

// sharedDiskFaults hit all nodes at once.
func sharedDiskFaults() []fault {
	return []fault{
		// Buckets that are moved by hand twice in a row wait for the disk of the node in the middle.
		{"all disks slow", bounded(7), onAllDisks(func(w *world) diskFault { return slowDisk(w.faultRandom.upTo(2 * w.timing.Lease)) })},
		{"all disks hang", bounded(1), onAllDisks(func(*world) diskFault { return hungDisk })},
		{"all disks full", bounded(1), onAllDisks(func(*world) diskFault { return fullDisk })},
	}
}

// once runs a schedule on one cluster at the default lease. Two nodes survive each other.
func once(t *testing.T, nodes int, play func(w *world)) {
	t.Helper()
	s := setting{seed: 4 * option[uint64]("seed"), nodes: nodes, lease: 300 * time.Millisecond, debug: option[bool]("debug")}
	if nodes == 2 {
		s.quorumLoss = cluster.QuorumLossSurvive
	}
	o := bubble(t, s, func(w *world) {
		if w.startCluster() {
			time.Sleep(12 * w.timing.Lease)
			play(w)
			w.settle("script", time.Minute)
		}
	})
	if o.violation != "" {
		t.Fatalf("%s\n%s\n%s", o.violation, o.story, o.violation)
	}
	t.Log(o.worst)
}

// setOut takes a node out or brings it in, as far as the leader can commit that.
func (w *world) setOut(n *node, out bool) {
	if leader := w.leader(); leader != nil {
		cmd := cluster.Command{SetOut: &cluster.SetOut{Node: n.name, Out: out}}
		w.operator.propose(leader, cmd, map[string]string{"out " + n.name: fmt.Sprint(out)})
	}
}

// undisturbed runs a schedule in which no bucket may be without a node for longer than a handoff takes,
// no node may be declared dead, and no agent may end.
func (w *world) undisturbed(what string, play func()) {
	var agents []*process
	for _, n := range w.all() {
		agents = append(agents, n.running())
	}
	before := agents[0].store.State()
	w.checker.expect(what, w.timing.Lease/5)
	play()
	if !w.settle(what, time.Minute) {
		return
	}
	for i, n := range w.all() {
		if n.running() != agents[i] {
			w.checker.fail("%s: the agent of %s has ended", what, n.name)
		}
		if agents[0].store.State().Nodes[n.name].Changed != before.Nodes[n.name].Changed {
			w.checker.fail("%s: %s was declared dead", what, n.name)
		}
	}
}

// Whatever the disks do, on one node or on all, every bucket is served. Each node is taken out and brought
// in again meanwhile.
func TestServingNeedsNoDiskP5P10(t *testing.T) {
	kinds := map[string]diskFault{"slow": slowDisk(time.Second), "hung": hungDisk, "full": fullDisk}
	victims := map[string]func(*world) []*node{
		"all":      (*world).all,
		"leader":   func(w *world) []*node { return []*node{w.leader()} },
		"follower": func(w *world) []*node { return w.followers()[:1] },
	}
	for _, nodes := range []int{2, 3} {
		for kind, f := range kinds {
			for who, choose := range victims {
				t.Run(fmt.Sprintf("%d/%s/%s", nodes, kind, who), func(t *testing.T) {
					once(t, nodes, func(w *world) {
						w.undisturbed(kind+" disk", func() {
							repair := spoil(choose(w), f)
							for _, n := range w.all() {
								w.setOut(n, true)
								time.Sleep(3 * time.Second)
								w.setOut(n, false)
								time.Sleep(3 * time.Second)
							}
							repair()
							for _, n := range w.all() {
								w.setOut(n, false)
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
	once(t, 3, func(w *world) {
		w.undisturbed("all disks hang", func() {
			defer spoil(w.all(), hungDisk)()
			time.Sleep(2 * time.Minute)
		})
	})
}

// A node is silent for a while and cannot be declared dead, because all disks hang. It answers again as soon
// as it is heard, and the leader does not give way to voters that can do no better.
func TestANodeReturnsWhileAllDisksHangP10(t *testing.T) {
	testenv.Smoke(t)
	once(t, 5, func(w *world) {
		defer spoil(w.all(), hungDisk)()
		w.checker.expect("a node is stopped", 0)
		thaw := w.followers()[0].running().freeze()
		time.Sleep(10 * w.timing.Lease)
		thaw()
		w.servedWithin(w.timing.Lease)
	})
}

// The leader is cut off for a moment while all disks hang. Raft steps down and can elect nobody, but the
// voters still confirm the old term.
func TestLeasesOutlastRaftsLeadP2(t *testing.T) {
	testenv.Smoke(t)
	once(t, 3, func(w *world) {
		leader := w.leader()
		defer spoil(w.all(), hungDisk)()
		w.checker.expect("the leader is cut off", 0)
		heal := cutOff(w, leader, 0)
		time.Sleep(2 * w.timing.Lease)
		heal()
		w.servedWithin(3 * w.timing.Lease)
		w.checker.expect("no leader", w.timing.Lease/10)
		time.Sleep(20 * w.timing.Lease)
		if w.checker.findGaps(); w.leader() != nil {
			w.checker.fail("the script did not work: a node leads")
		}
		w.checker.expect("the disks go on", bounded(4)(w))
	})
}

// servedWithin demands that every bucket has a node after so long.
func (w *world) servedWithin(limit time.Duration) {
	time.Sleep(limit)
	if gaps := w.checker.findGaps(); gaps != 0 {
		w.checker.fail("I2: nobody opens %016x after %v", gaps, limit)
	}
}

// The leader dies soon after all disks have become slow, so nobody has measured them yet.
func TestElectionsAllowForSlowDisks(t *testing.T) {
	for _, c := range []struct {
		nodes        int
		write, limit time.Duration
	}{
		{3, 200 * time.Millisecond, 2500 * time.Millisecond},
		{5, 200 * time.Millisecond, 5 * time.Second},
		{3, time.Second, 15 * time.Second},
	} {
		t.Run(fmt.Sprint(c.nodes, "/", c.write), func(t *testing.T) {
			once(t, c.nodes, func(w *world) {
				for _, n := range w.all() { // the limits are multiples of the time of a write
					n.disk.set(func(d *disk) { d.steady = true })
				}
				defer spoil(w.all(), slowDisk(c.write))()
				old := w.leader()
				w.checker.expect("the leader dies", c.limit)
				old.kill()
				w.servedWithin(c.limit + w.timing.Lease)
				w.checker.expect("it returns", 0)
				old.start()
			})
		})
	}
}

// A node dies, and its buckets go to one whose disk hangs. Clients wait for that one, and the others can
// commit, so it is declared dead, too.
func TestClientsWaitForANodeWhoseDiskHangsP5(t *testing.T) {
	testenv.Smoke(t)
	once(t, 5, func(w *world) {
		stuck, dead := w.followers()[0], w.followers()[1]
		defer stuck.disk.stall()()
		w.checker.expect("a death beside a disk that hangs", bounded(7)(w))
		dead.kill()
		w.servedWithin(10 * w.timing.Lease)
		dead.start()
	})
}

// The node with the only vote of two cannot serve and cannot write that down. It ends, so that the other
// one answers for both.
func TestTheOnlyVoterCannotServeAndItsDiskHangs(t *testing.T) {
	once(t, 2, func(w *world) {
		voter := w.leader()
		release := voter.disk.stall()
		w.checker.expect("no server and no disk", 0)
		voter.kernel.setNoCarrier(true)
		time.Sleep(time.Second)
		w.servedWithin(12 * time.Second)
		voter.kernel.setNoCarrier(false)
		release()
	})
}

// Nodes are taken out and switched off one after another, the leader first. The last one serves, and the
// cluster grows again.
func TestAClusterShrinksToOneNode(t *testing.T) {
	stop := func(n *node) { // the vote stays while the agent may be restarting
		n.stop()
		time.Sleep(n.world.timing.RestartLease * 11 / 10)
	}
	type shrinking struct {
		nodes int
		off   func(*node)
	}
	for _, c := range testenv.Repeats(shrinking{3, stop}, shrinking{3, (*node).kill}, shrinking{5, (*node).kill}) {
		once(t, c.nodes, func(w *world) {
			w.checker.expect("out and off", bounded(4)(w))
			var off []*node
			for len(off) < c.nodes-1 && w.checker.ok() {
				n := w.leader()
				if n == nil {
					w.checker.fail("no leader with %d nodes off", len(off))
					return
				}
				w.setOut(n, true)
				if !w.drained(n) {
					return
				}
				c.off(n)
				n.kernel.reboot()
				off = append(off, n)
				w.servedWithin(2 * time.Second)
				w.wantGone(n)
				if len(off) >= c.nodes-2 && !w.hasWarning("will not fail over if") {
					w.checker.fail("the status does not warn of the only vote, with %d nodes off", len(off))
				}
			}
			w.servedWithin(15 * time.Second)
			w.wantServes("the others are off", w.allBut(off...)[0], everything)
			for _, n := range off {
				n.start()
				time.Sleep(time.Second)
				w.setOut(n, false)
			}
			w.awaitHealthy()
		})
	}
}

// wantGone demands that the status has a quorum, and shows a node as failed.
func (w *world) wantGone(n *node) {
	var s api.Status
	if leader := w.leader(); leader != nil {
		s, _ = w.status(leader)
	}
	failed := slices.ContainsFunc(s.Nodes, func(m api.NodeStatus) bool { return m.Name == n.name && m.State == api.StateFailed })
	if !s.Cluster.Quorum || !failed {
		w.checker.fail("%s is off, and the status has %+v and %+v", n.name, s.Cluster, s.Nodes)
	}
}

// To restart the agent of a node that is out must not leave the cluster with a single vote.
func TestANodeThatIsOutKeepsItsVoteInARestart(t *testing.T) {
	once(t, 3, func(w *world) {
		n := w.followers()[0]
		if w.setOut(n, true); !w.drained(n) {
			return
		}
		n.stop()
		time.Sleep(w.timing.RestartLease / 2)
		if votes := voters(w.leader().running().store.Servers()); votes != 3 {
			w.checker.fail("%d voters are left while %s restarts", votes, n.name)
		}
		n.start()
		w.setOut(n, false)
	})
}

// drained waits until a node that is out has no flows, as `out --wait` does.
func (w *world) drained(n *node) bool {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(w.timing.Lease) {
		if st := n.running().store.State(); status.StateOf(st, st.Nodes[n.name]) == api.StateOut {
			return true
		}
	}
	w.checker.fail("%s is not out after a minute", n.name)
	return false
}

// A site is shut down node by node without `out`. The two nodes that went first are a majority.
func TestAnyMajorityStartsAfterAShutdown(t *testing.T) {
	once(t, 3, func(w *world) {
		w.checker.expect("shutdown", 0)
		order := append(w.followers(), w.leader())
		for _, n := range order {
			n.stop()
			n.kernel.reboot()
			time.Sleep(16 * time.Second)
		}
		order[0].start()
		order[1].start()
		w.servedWithin(20 * time.Second)
		order[2].start()
	})
}
