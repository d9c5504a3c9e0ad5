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
	disks []*diskContent
	ids   []string // of the servers
}

func (sim *simCluster) backUp() backup {
	b := backup{taken: time.Since(sim.log.began)}
	for _, n := range sim.all() {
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
func (n *node) load(c *diskContent) {
	n.limits.rewind()
	n.disk.set(func(d *disk) { d.on = c.clone() })
}

const day = 24 * time.Hour

// setClock has the node's next agents start with a wall clock that is ahead by so much.
func (n *node) setClock(ahead time.Duration) {
	n.sim.log.note(n, "its clock is off by %v", ahead)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.clockError = ahead
}

// anyClock is right, or wrong in either direction.
func (sim *simCluster) anyClock() time.Duration {
	all := []time.Duration{0, 0, -time.Minute, -day, -time.Since(time.Unix(0, 0)), 365 * day}
	return all[sim.faultRandom.below(len(all))]
}

func rebootWithAnyClock(sim *simCluster, n *node, length time.Duration) func() {
	n.setClock(sim.anyClock())
	return reboot(sim, n, length)
}

// recoverDisk is `earshot recover` on a node whose agent does not run.
func (n *node) recoverDisk() {
	n.sim.log.fault("operator: recover on %s", n.name)
	port := &diskPort{process: &process{node: n}, disk: n.disk}
	err := raftstore.Parts{Disk: port, Snapshots: snapshotStore{port}}.Recover(n.name, n.addr)
	if err != nil {
		n.sim.checker.fail("%s: %v", n.name, err)
	}
}

// cloneSlot is the number of a clone's machine. No cluster with a clone grows so far.
const cloneSlot = mostNodes - 1

// cloneOf makes a machine with the node's name and config, and with an address and a MAC of its own.
// What it opens counts for I1, but not as service for I2.
func (sim *simCluster) cloneOf(n *node, disk *diskContent) *node {
	c := newNode(sim, cloneSlot)
	c.name, c.witness, c.original = n.name, n.witness, n
	c.load(disk)
	c.setClock(sim.anyClock())
	sim.clone.Store(c)
	sim.checker.update(c.i, func(o *opening) { o.unreachable = true })
	return c
}

// machine is the one with that number, or nil.
func (sim *simCluster) machine(i int) *node {
	all := sim.all()
	switch {
	case i < len(all):
		return all[i]
	case i == cloneSlot:
		return sim.clone.Load()
	}
	return nil
}

// onNetwork lists the nodes, and a clone that runs.
func (sim *simCluster) onNetwork() []*node {
	c := sim.clone.Load()
	if c == nil || c.running() == nil {
		return sim.all()
	}
	return append(slices.Clone(sim.all()), c)
}

// label tells a clone from its original.
func (n *node) label() string {
	if n.original != nil {
		return fmt.Sprint(n.name, "'")
	}
	return n.name
}

// isolateClone puts a clone into a network of its own, without clients and without a gateway.
func (sim *simCluster) isolateClone(c *node) (connect func()) {
	set := func(by int) {
		sim.lan.change(func(lan *clientLAN) { lan.apart[c.i], lan.cloneConnected = by > 0, time.Now() })
		for _, n := range sim.all() {
			sim.network.change(c.i, n.i, func(l *link) { l.cut += by })
			sim.network.change(n.i, c.i, func(l *link) { l.cut += by })
		}
	}
	set(1)
	return func() { set(-1) }
}

// cloneJustConnected reports whether a clone that can serve alone may not have found its original yet.
func (sim *simCluster) cloneJustConnected() bool {
	sim.lan.mu.Lock()
	defer sim.lan.mu.Unlock()
	return sim.nodes == 2 && time.Since(sim.lan.cloneConnected) < time.Second+4*sim.timing.Lease
}

// isApart reports whether the machine is in a network of its own.
func (lan *clientLAN) isApart(i int) bool {
	lan.mu.Lock()
	defer lan.mu.Unlock()
	return lan.apart[i]
}
