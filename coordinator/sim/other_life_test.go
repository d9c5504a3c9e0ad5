package sim

import (
	"fmt"
	"testing"
	"time"
)

// These schedules leave the peers with the memory of another life of a node (rules V1 to V4).

// liveAhead restarts the agent as if its clock were a year ahead. The node's next process knows nothing of that.
func (sim *simCluster) liveAhead(n *node) {
	save := func(process int64) {
		err := n.running().store.SaveProcess(process)
		if err != nil {
			sim.checker.fail("%s: %v", n.name, err)
		}
	}
	save(time.Now().AddDate(1, 0, 0).UnixNano())
	n.stop()
	n.start()
	time.Sleep(3 * time.Second)
	save(0)
}

// assertHeard demands that the node has an ordinary lease.
func (sim *simCluster) assertHeard(n *node) {
	sim.within(2*time.Second, n.name+" is heard again", func() bool {
		leader := sim.leader()
		if leader == nil {
			return false
		}
		self := leader.running().store.State().Nodes[n.name]
		return !self.Failed && !self.Restarting() && sim.checker.leaseLeft(n.i) > 0
	})
}

func TestANodeThatBootsWithAnEarlierClockIsHeardV1V4(t *testing.T) {
	for _, c := range []struct {
		nodes        int
		leads, stops bool
	}{
		{nodes: 2, leads: true, stops: false},
		{nodes: 2, leads: false, stops: true},
		{nodes: 3, leads: true, stops: true},
		{nodes: 3, leads: false, stops: false},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			surviving(t, setting{nodes: c.nodes}, func(sim *simCluster) {
				n := sim.followers()[0]
				sim.checker.setBound("another life", 0)
				sim.liveAhead(n)
				for c.leads && sim.leader() != n && sim.checker.ok() {
					former := sim.leader()
					former.stop() // that moves the only vote, too
					former.start()
					time.Sleep(3 * time.Second)
				}
				if c.stops {
					n.stop()
				}
				reboot(sim, n, 0)()
				sim.assertHeard(n)
				sim.servedWithin(5 * time.Second)
				s, ok := sim.status(sim.leader())
				if !ok || !healthy(s) {
					sim.checker.fail("not healthy: %+v", s)
				}
				sim.checker.setBound("a power loss", bounded(4)(sim))
				boot := reboot(sim, n, 0)
				sim.servedWithin(bounded(4)(sim))
				boot()
				if n.running().store.Process() < time.Now().AddDate(0, 11, 0).UnixNano() {
					sim.checker.fail("the higher number was not saved")
				}
			})
		})
	}
}

func TestAnEarlierClockNeedsNoTCPV1(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(sim *simCluster) {
		n := sim.followers()[0]
		sim.checker.setBound("another life", 0)
		sim.liveAhead(n)
		defer blockTCP(sim, nil, 0)()
		reboot(sim, n, 0)()
		sim.servedWithin(2 * time.Second)
	})
}

// snapshotWithRAM keeps the node's process, disk and kernel, and lets another process go on in its place. The clock
// does not go back, so nothing is left of the snapshot's lease, and I1 has no exception.
func (sim *simCluster) snapshotWithRAM(n *node) (rollBack func()) {
	p, k := n.running(), n.kernel
	thaw := p.freeze()
	var files *diskContent
	var open opening
	n.disk.set(func(d *disk) { files = d.on.clone() })
	sim.checker.update(n.i, func(o *opening) { open = *o })
	k.mu.Lock()
	index, watcher := k.index, k.watcher
	k.mu.Unlock()
	run := func(p *process) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.proc, n.down = p, false
	}
	run(nil)
	n.start()
	return func() {
		n.kill()
		n.disk.set(func(d *disk) { d.on = files })
		k.mu.Lock()
		k.index, k.watcher = index, watcher
		k.mu.Unlock()
		sim.checker.update(n.i, func(o *opening) { *o = open })
		run(p)
		thaw()
	}
}

// The node has released its buckets since the snapshot. Its disk hangs at first, so it keeps the old map.
func TestASnapshotGetsNoLeaseForItsOldMapV2(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(sim *simCluster) (repair func())
	}{
		{"the same leader", func(*simCluster) func() { return func() {} }},
		{"a new leader", func(sim *simCluster) func() { return reboot(sim, sim.leader(), 0) }},
		{"promises", func(sim *simCluster) func() { return blockTCP(sim, nil, 0) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			surviving(t, setting{nodes: 5}, func(sim *simCluster) {
				n, heir := sim.followers()[0], sim.followers()[1]
				sim.checker.setBound("a snapshot", 0)
				rollBack := sim.snapshotWithRAM(n)
				time.Sleep(2 * time.Second)
				sim.operator.pinAll(heir)
				time.Sleep(5 * time.Second)
				release := n.disk.stall()
				repair := c.fault(sim)
				rollBack()
				time.Sleep(2 * time.Second)
				release()
				repair()
				sim.assertHeard(n)
			})
		})
	}
}
