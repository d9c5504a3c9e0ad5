package handoff

import (
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// openBuckets is what this node's kernel does with new flows, by service. An earlier process may
// have left it that way.
type openBuckets struct {
	// index is the index of the map in the kernel. The bucket numbers here belong to that map.
	index uint64
	// open are the buckets in which the kernel accepts new flows.
	open bucketSets
	// own are the open buckets in which no other node has flows. They are known only for maps that this process has
	// written.
	own bucketSets
	// queued are the buckets of which the kernel queues packets that may open a flow.
	queued bucketSets
	// decidable are the queued buckets that all their earlier owners have released: after a query about its flow, a
	// packet can be accepted.
	decidable bucketSets
	// slots has a map for each service. A slot is a bucket's owner with its former owners. The queued buckets have the
	// slots of the moment when this node became their owner.
	slots map[string]cluster.Map
	// refuses are the services whose new flows the kernel refuses. Only this process' maps are known.
	refuses map[string]bool
	// hadLease: the kernel has had a lease since it started. A kernel without a lease has served nobody, whatever
	// buckets the maps in the log have opened in it.
	hadLease bool
}

// openedBy is what a kernel with this ruleset does.
func openedBy(rs spec.Ruleset) openBuckets {
	refuses := map[string]bool{}
	for _, s := range rs.Services {
		refuses[s.Name] = s.Refuse
	}
	return openBuckets{
		index: rs.Index, refuses: refuses,
		open:   setsOf(rs, func(s spec.Service) hashmode.Set { return hashmode.UnionOf(s.Own, s.TakenOver) }),
		own:    setsOf(rs, func(s spec.Service) hashmode.Set { return s.Own }),
		queued: setsOf(rs, func(s spec.Service) hashmode.Set { return s.TakingOver }),
	}
}

// slotsIn are the slots under which the node takes over what a ruleset queues.
func (o openBuckets) slotsIn(st *cluster.State, node string, rs spec.Ruleset) map[string]cluster.Map {
	all := map[string]cluster.Map{}
	for _, s := range rs.Services {
		if !s.TakingOver.Empty() {
			all[s.Name] = o.slotsOf(st.Services[s.Name], node)
		}
	}
	return all
}

// slotsOf returns the map that says for whose releases this node waits. That is the service's map, except for queued
// buckets that have moved on to another node: these keep their earlier slots. So this node waits only for the nodes
// that had a bucket before it. A later owner waits for this node, even if it had the bucket before, too.
func (o openBuckets) slotsOf(v cluster.Service, node string) cluster.Map {
	former, known := o.slots[v.Name]
	if !known || !o.sameHash(v) {
		return v.Map
	}
	movedOn := v.Map.Where(o.queued[v.Name], func(slot cluster.Slot) bool { return slot.Owner != node })
	return v.Map.With(movedOn, former)
}

// sameHash reports whether the service's bucket numbers mean the same packets as in the
// kernel's map. They do not after a change of the hash.
func (o openBuckets) sameHash(v cluster.Service) bool { return o.index >= v.Remapped }

// of returns a service's part of some buckets, or nothing if the service's hash has changed since the kernel's map.
func (o openBuckets) of(v cluster.Service, buckets bucketSets) hashmode.Set {
	if !o.sameHash(v) {
		return hashmode.Set{}
	}
	return buckets[v.Name]
}

// openOrQueued are a service's buckets whose new flows reach this node.
func (o openBuckets) openOrQueued(v cluster.Service) hashmode.Set {
	return hashmode.UnionOf(o.of(v, o.open), o.of(v, o.queued))
}

// decides reports whether this node may accept new flows in a bucket, if only after a query.
func (o openBuckets) decides(id bucketID) bool { return o.open.has(id) || o.decidable.has(id) }

// outdated reports whether the kernel accepts new flows by a map from before a change of a service's hash or ports.
// Some of these flows may belong to another bucket, or to another service.
func (o openBuckets) outdated(st *cluster.State) bool {
	if !o.open.any() {
		return false
	}
	for _, v := range st.Services {
		if !o.sameHash(v) {
			return true
		}
	}
	return false
}

// closes reports whether a change closes a bucket in which packets may be under way: any that were
// accepted or queued before.
func closes(before, after openBuckets) bool {
	for service, buckets := range before.open {
		if !buckets.Within(after.open[service]) {
			return true
		}
	}
	for service, buckets := range before.queued {
		if !buckets.Within(hashmode.UnionOf(after.open[service], after.queued[service])) {
			return true
		}
	}
	return false
}
