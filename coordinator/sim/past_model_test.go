package sim

import (
	"fmt"
	"slices"
	"time"

	"earshot/raftstore"
)

// This file has what brings a machine back from the past: backups of disks, clones, and `earshot recover`.

// A backup has the disks of all nodes, from a moment at which the cluster was at rest.
type backup struct {
	taken time.Duration
	disks []*content
	ids   []string // of the servers
}

func (w *world) backUp() backup {
	b := backup{taken: time.Since(w.log.began)}
	for _, n := range w.all() {
		n.disk.set(func(d *disk) { b.disks = append(b.disks, d.on.clone()) })
		b.ids = append(b.ids, n.serverID())
	}
	return b
}

// serverID is that of the node's last process.
func (n *node) serverID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proc.store.ServerID()
}

// has reports whether the backup has the server that the node is today.
func (b backup) has(n *node) bool { return n.i < len(b.ids) && b.ids[n.i] == n.serverID() }

// load replaces the disk of a node that does not run.
func (n *node) load(c *content) {
	n.limits.rewind()
	n.disk.set(func(d *disk) { d.on = c.clone() })
}

const day = 24 * time.Hour

// setClock has the node's next agents start with a wall clock that is ahead by so much.
func (n *node) setClock(ahead time.Duration) {
	n.world.log.note(n, "its clock is off by %v", ahead)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clockError = ahead
}

// anyClock is right, or wrong in either direction.
func (w *world) anyClock() time.Duration {
	all := []time.Duration{0, 0, -time.Minute, -day, -time.Since(time.Unix(0, 0)), 365 * day}
	return all[w.faultRandom.below(len(all))]
}

func rebootWithAnyClock(w *world, n *node, length time.Duration) func() {
	n.setClock(w.anyClock())
	return reboot(w, n, length)
}

// recoverDisk is `earshot recover` on a node whose agent does not run.
func (n *node) recoverDisk() {
	n.world.log.fault("operator: recover on %s", n.name)
	port := &diskPort{process: &process{node: n}, disk: n.disk}
	err := raftstore.Parts{Disk: port, Snapshots: snapshots{port}}.Recover(n.name, n.addr)
	if err != nil {
		n.world.checker.fail("%s: %v", n.name, err)
	}
}

// cloneSlot is the number of a clone's machine. No cluster with a clone grows so far.
const cloneSlot = mostNodes - 1

// cloneOf makes a machine with the node's name and config, and with an address and a MAC of its own.
// What it opens counts for I1, but not as service for I2.
func (w *world) cloneOf(n *node, disk *content) *node {
	c := newNode(w, cloneSlot)
	c.name, c.witness, c.original = n.name, n.witness, n
	c.load(disk)
	c.setClock(w.anyClock())
	w.clone.Store(c)
	w.checker.update(c.i, func(o *opening) { o.unreachable = true })
	return c
}

// machine is the one with that number, or nil.
func (w *world) machine(i int) *node {
	all := w.all()
	switch {
	case i < len(all):
		return all[i]
	case i == cloneSlot:
		return w.clone.Load()
	}
	return nil
}

// onNetwork lists the nodes, and a clone that runs.
func (w *world) onNetwork() []*node {
	c := w.clone.Load()
	if c == nil || c.running() == nil {
		return w.all()
	}
	return append(slices.Clone(w.all()), c)
}

// label tells a clone from its original.
func (n *node) label() string {
	if n.original != nil {
		return fmt.Sprint(n.name, "'")
	}
	return n.name
}

// isolateClone puts a clone into a network of its own, without clients and without a gateway.
func (w *world) isolateClone(c *node) (connect func()) {
	set := func(by int) {
		w.air.change(func(a *air) { a.apart[c.i], a.cloneConnected = by > 0, time.Now() })
		for _, n := range w.all() {
			w.network.change(c.i, n.i, func(l *link) { l.cut += by })
			w.network.change(n.i, c.i, func(l *link) { l.cut += by })
		}
	}
	set(1)
	return func() { set(-1) }
}

// cloneJustConnected reports whether a clone that can serve alone may not have found its original yet.
func (w *world) cloneJustConnected() bool {
	w.air.mu.Lock()
	defer w.air.mu.Unlock()
	return w.nodes == 2 && time.Since(w.air.cloneConnected) < time.Second+4*w.timing.Lease
}

// isApart reports whether the machine is in a network of its own.
func (a *air) isApart(i int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.apart[i]
}
