package sim

import (
	"maps"
	"net/netip"
	"time"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// keptQueue has the packets that a kernel keeps for a failover (rule K2). The lock of traffic guards it.
type keptQueue struct {
	process *process
	last    uint32
	unread  []spec.KeptPacket
	waiting map[uint32]packet
}

// failovers is what clients have felt of the successors. The lock of traffic guards it.
type failovers struct {
	first   map[spec.Flow]acceptance // of each flow
	resets  map[spec.Flow]time.Time  // connections whose client was made to ask for a reset
	repeats int                      // datagrams that were answered twice
}

// acceptance says which node accepted a packet, and under which map.
type acceptance struct {
	delivery
	index uint64
}

// diedIn reports whether a state has the death of the node since then. It may be forgotten already.
func (a acceptance) diedIn(st *cluster.State) bool {
	n, known := st.Nodes[a.node.name]
	return !known || n.Changed > a.index
}

// keep does with a packet that would be dropped what the rules of package nft do. The caller holds the lock.
func (t *conntrackTable) keep(p packet) {
	s, q := t.sets[p.service], t.kept
	if q == nil || !t.keeps || s.Relay.Unicast || !s.Successor.Has(p.bucket) && !s.Concerned().Has(p.bucket) || !p.tcp() && !s.RepeatUDP {
		return
	}
	kind := spec.KeptSYN
	switch {
	case !p.tcp():
		kind = spec.KeptDatagram
	case p.ends:
		kind = spec.KeptEnd
	case p.fastOpen:
		kind = spec.KeptFastOpen
	}
	q.last++
	q.waiting[q.last] = p
	q.unread = append(q.unread, spec.KeptPacket{ID: q.last, Kind: kind, Service: p.service, Bucket: p.bucket, Flow: p.flow})
}

// opens reports whether a server gets the packet that a node has accepted. A second SYN-ACK only makes the client ask
// for a reset, and is allowed after the first node's death alone (rule K4). The caller holds the lock.
func (tm *trafficModel) opens(n *node, p packet) bool {
	f := &tm.failovers
	if f.first == nil {
		f.first, f.resets = map[spec.Flow]acceptance{}, map[spec.Flow]time.Time{}
	}
	first, answered := f.first[p.flow]
	t := tm.table(n)
	switch died := t.claims || p.amidClaim || answered && first.diedIn(t.state); {
	case !answered:
		f.first[p.flow] = acceptance{delivery{n, time.Now()}, t.index(n)}
	case !p.released || first.node == n:
	case !p.tcp():
		f.repeats++
	case p.fastOpen:
		tm.sim.checker.fail("K3: %s and %s both run the request in the SYN of %v", first.node.name, n.name, p.flow)
	case !died && !tm.sim.mayResetInSplit(p.mask(), spec.LongestKept, n, first.node):
		tm.sim.checker.fail("K4: %s answers the kept SYN of %v, and %s has not died since it did", n.name, p.flow, first.node.name)
	case t.sets[p.service].Spared.Has(p.bucket): // and none is sent (rule G1)
		return false
	default:
		f.resets[p.flow] = time.Now()
		return false
	}
	return true
}

// keptPort is a process's way to the kept packets.
type keptPort struct{ *process }

// with calls f with the queue, unless the process is gone.
func (k keptPort) with(f func(tm *trafficModel, q *keptQueue)) error {
	if !k.pass() {
		return errGone
	}
	tm := k.node.sim.traffic
	tm.mu.Lock()
	defer tm.mu.Unlock()
	t := tm.table(k.node)
	if t.kept == nil || t.kept.process != k.process {
		t.kept = &keptQueue{process: k.process, waiting: map[uint32]packet{}}
	}
	f(tm, t.kept)
	return nil
}

func (k keptPort) Open(int) error { return k.with(func(*trafficModel, *keptQueue) {}) }

func (k keptPort) Close() {
	tm := k.node.sim.traffic
	tm.mu.Lock()
	defer tm.mu.Unlock()
	if t := tm.table(k.node); t.kept != nil && t.kept.process == k.process {
		t.kept = nil
	}
}

func (k keptPort) Read(take func(spec.KeptPacket)) error {
	return k.with(func(_ *trafficModel, q *keptQueue) {
		for _, p := range q.unread {
			take(p)
		}
		q.unread = nil
	})
}

func (k keptPort) Release(ids []uint32) error {
	return k.with(func(tm *trafficModel, q *keptQueue) {
		for _, id := range ids {
			if p, waits := q.waiting[id]; waits {
				delete(q.waiting, id)
				p.released = true
				tm.receive(k.node, p)
			}
		}
	})
}

func (k keptPort) DropUpTo(last uint32) error {
	return k.with(func(_ *trafficModel, q *keptQueue) {
		maps.DeleteFunc(q.waiting, func(id uint32, _ packet) bool { return id <= last })
	})
}

// Tickle checks that no connection of a living node is reset (rule K5).
func (k keptPort) Tickle(all []spec.Tickle, _ map[netip.Addr]string) error {
	return k.with(func(tm *trafficModel, _ *keptQueue) {
		now := time.Now()
		for _, tickle := range all {
			flow := tickle.Flow
			flow.Server = modelServer
			first, answered := tm.failovers.first[flow]
			here := tm.table(k.node).flows[flow].alive(now) // package nft leaves these out
			if !answered || here || tickle.Probe || !tm.reaches(k.node) {
				continue
			}
			t := tm.table(first.node)
			if !tickle.Drained || t.flows[flow].alive(now) { // else it has ended, and no client replies
				tm.failovers.resets[flow] = now
			}
			if f := t.flows[flow]; first.node != k.node && f.alive(now) && !f.lost && t.answers(f.packet) && tm.reaches(first.node) &&
				!tm.sim.mayResetInSplit(f.mask(), tm.sim.healsIn, k.node, first.node) {
				tm.sim.checker.fail("K5: %s resets %v, which %s serves", k.node.name, flow, first.node.name)
			}
		}
	})
}
