package handoff

import (
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// departingPoll is the time between two checks of the packets that keep a bucket from closing.
const departingPoll = 5 * time.Millisecond

// departing finds buckets that this node must not close yet, although their new owner has the map. Packets are queued
// here that came before it had the map, so the new owner did not get them. Some of them may not have been read from the
// kernel's queue yet.
//
// A packet waits for its verdict no longer than queueLimit, and neither does the bucket. Where this node may not
// decide, because another former owner has released nothing, the bucket waits only for undecidableWait: the other node
// may be waiting for this node in the same way.
type departing struct {
	queue           undecidedPackets
	undecidableWait time.Duration
	arrived         bucketsBy[arrival]
	waits           bool // there is such a bucket

	agentEnds atomic.Bool // no bucket may close any more
	closing   atomic.Bool // the applier is writing a map that it began before agentEnds was set
}

// kept returns the buckets that the next map must not close. Call done when its releases are under way.
func (d *departing) kept(st *cluster.State, busy bucketSets) (_ bucketSets, done func()) {
	done = func() { d.closing.Store(false) }
	d.closing.Store(true) // first, so that the ending agent cannot miss this map
	if !d.agentEnds.Load() {
		return busy, done
	}
	done()
	all := bucketSets{}
	for name, v := range st.Services {
		all[name] = v.Map.Buckets()
	}
	return all, done
}

// undecidedPackets reports which queued packets have no verdict.
type undecidedPackets interface{ undecided() undecided }

// undecided are the queued packets that have no verdict.
type undecided struct {
	newest spec.PacketID // the newest packet that the kernel has queued
	read   spec.PacketID // the newest that this process has read
	oldest map[bucketID]spec.PacketID
}

// until returns the buckets of a service in which a packet waits that is no newer than newest.
func (u undecided) until(service string, newest spec.PacketID) (buckets hashmode.Set) {
	for id, oldest := range u.oldest {
		if id.service == service && oldest <= newest {
			buckets.Add(id.bucket)
		}
	}
	return buckets
}

// arrival is when a new owner was first known to have the map.
type arrival struct {
	at     time.Time
	newest spec.PacketID // the newest queued packet at that time
}

// look returns the buckets that must stay open for their queued packets.
func (d *departing) look(st *cluster.State, node string, known protocol.ProgressOfAll, o openBuckets, now time.Time) bucketSets {
	arrived, busy := bucketsBy[arrival]{}, bucketSets{}
	var packets undecided
	for name, v := range st.Services {
		// given are the buckets that went to nodes that have the map.
		ready := newOwnerReady(st, v, node, known)
		given := v.Map.Where(o.openOrQueued(v), func(slot cluster.Slot) bool { return slot.Owner != node && ready(slot) })
		if given.Empty() {
			continue
		}
		if packets.oldest == nil {
			packets = d.queue.undecided()
		}
		released := o.slotsOf(v, node).Where(given, func(slot cluster.Slot) bool { return known.ReleasedTo(node, slot) })
		decides := o.serves(name).Union(released)
		for a, buckets := range d.arrived.parts(name, given) {
			if a.at.IsZero() {
				a = arrival{now, packets.newest}
			}
			arrived.put(a, name, buckets)
			switch age := now.Sub(a.at); {
			case age >= queueLimit:
				continue
			case age >= d.undecidableWait:
				buckets = buckets.Intersect(decides)
			}
			if packets.read >= a.newest {
				buckets = buckets.Intersect(packets.until(name, a.newest))
			}
			busy.add(name, buckets)
		}
	}
	d.arrived, d.waits = arrived, busy.any()
	return busy
}
