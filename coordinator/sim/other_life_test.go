package sim

import (
	"fmt"
	"testing"
	"time"
)

// These schedules leave the peers with the memory of another life of a node (rules V1 to V4).

// liveAhead restarts the agent as if its clock were a year ahead. The node's next process knows nothing of that.
func (w *world) liveAhead(n *node) {
	save := func(process int64) {
		err := n.running().store.SaveProcess(process)
		if err != nil {
			w.checker.fail("%s: %v", n.name, err)
		}
	}
	save(time.Now().AddDate(1, 0, 0).UnixNano())
	n.stop()
	n.start()
	time.Sleep(3 * time.Second)
	save(0)
}

// wantHeard demands that the node has an ordinary lease.
func (w *world) wantHeard(n *node) {
	w.within(2*time.Second, n.name+" is heard again", func() bool {
		leader := w.leader()
		if leader == nil {
			return false
		}
		self := leader.running().store.State().Nodes[n.name]
		return !self.Failed && !self.Restarting() && w.checker.leaseLeft(n.i) > 0
	})
}

func TestANodeThatBootsWithAnEarlierClockIsHeardV1V4(t *testing.T) {
	for _, c := range []struct {
		nodes        int
		leads, stops bool
	}{{2, true, false}, {2, false, true}, {3, true, true}, {3, false, false}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			surviving(t, setting{nodes: c.nodes}, func(w *world) {
				n := w.followers()[0]
				w.checker.expect("another life", 0)
				w.liveAhead(n)
				for c.leads && w.leader() != n && w.checker.ok() {
					former := w.leader()
					former.stop() // that moves the only vote, too
					former.start()
					time.Sleep(3 * time.Second)
				}
				if c.stops {
					n.stop()
				}
				reboot(w, n, 0)()
				w.wantHeard(n)
				w.servedWithin(5 * time.Second)
				s, ok := w.status(w.leader())
				if !ok || !healthy(s) {
					w.checker.fail("not healthy: %+v", s)
				}
				w.checker.expect("a power loss", bounded(4)(w))
				boot := reboot(w, n, 0)
				w.servedWithin(bounded(4)(w))
				boot()
				if n.running().store.Process() < time.Now().AddDate(0, 11, 0).UnixNano() {
					w.checker.fail("the higher number was not saved")
				}
			})
		})
	}
}

func TestAnEarlierClockNeedsNoTCPV1(t *testing.T) {
	surviving(t, setting{nodes: 3}, func(w *world) {
		n := w.followers()[0]
		w.checker.expect("another life", 0)
		w.liveAhead(n)
		defer blockTCP(w, nil, 0)()
		reboot(w, n, 0)()
		w.servedWithin(2 * time.Second)
	})
}

// snapshotWithRAM keeps the node's process, disk and kernel, and lets another process go on in its place. The clock
// does not go back, so nothing is left of the snapshot's lease, and I1 has no exception.
func (w *world) snapshotWithRAM(n *node) (rollBack func()) {
	p, k := n.running(), n.kernel
	thaw := p.freeze()
	var files *content
	var open opening
	n.disk.set(func(d *disk) { files = d.on.clone() })
	w.checker.update(n.i, func(o *opening) { open = *o })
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
		w.checker.update(n.i, func(o *opening) { *o = open })
		run(p)
		thaw()
	}
}

// The node has released its buckets since the snapshot. Its disk hangs at first, so it keeps the old map.
func TestASnapshotGetsNoLeaseForItsOldMapV2(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault func(w *world) (repair func())
	}{
		{"the same leader", func(*world) func() { return func() {} }},
		{"a new leader", func(w *world) func() { return reboot(w, w.leader(), 0) }},
		{"promises", func(w *world) func() { return blockTCP(w, nil, 0) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			surviving(t, setting{nodes: 5}, func(w *world) {
				n, heir := w.followers()[0], w.followers()[1]
				w.checker.expect("a snapshot", 0)
				rollBack := w.snapshotWithRAM(n)
				time.Sleep(2 * time.Second)
				w.operator.pinAll(heir)
				time.Sleep(5 * time.Second)
				release := n.disk.stall()
				repair := c.fault(w)
				rollBack()
				time.Sleep(2 * time.Second)
				release()
				repair()
				w.wantHeard(n)
			})
		})
	}
}
