package handoff

import (
	"iter"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// bucketID names a bucket of a service.
type bucketID struct {
	service string
	bucket  hashmode.Bucket
}

func bucketOf(p spec.QueuedPacket) bucketID { return bucketID{p.Service, p.Bucket} }

// bucketSets are buckets by service.
type bucketSets map[string]hashmode.Set

func (s bucketSets) has(id bucketID) bool { return s[id.service].Has(id.bucket) }

// hasAny reports whether a bucket of a service's run is among them.
func (s bucketSets) hasAny(service string, run cluster.Run) bool {
	return s[service].Meets(run.First, run.Last)
}

// add adds buckets of a service.
func (s bucketSets) add(service string, buckets hashmode.Set) {
	if !buckets.Empty() {
		s[service] = s[service].Union(buckets)
	}
}

// merge adds other buckets.
func (s bucketSets) merge(more bucketSets) {
	for service, buckets := range more {
		s.add(service, buckets)
	}
}

// any reports whether there is a bucket.
func (s bucketSets) any() bool {
	for _, set := range s {
		if !set.Empty() {
			return true
		}
	}
	return false
}

// bucketsBy groups buckets by a value, such as a time. Neighbouring buckets mostly have the same value, so a thousand
// buckets cost about as much as one.
type bucketsBy[T comparable] map[T]bucketSets

// put stores a value for some buckets of a service.
func (all bucketsBy[T]) put(known T, service string, buckets hashmode.Set) {
	if buckets.Empty() {
		return
	}
	if all[known] == nil {
		all[known] = bucketSets{}
	}
	all[known].add(service, buckets)
}

// parts divides some buckets of a service by their values. Buckets without a value come last, with the zero value.
func (all bucketsBy[T]) parts(service string, buckets hashmode.Set) iter.Seq2[T, hashmode.Set] {
	return func(yield func(T, hashmode.Set) bool) {
		left := buckets
		for known, sets := range all {
			some := left.Intersect(sets[service])
			if some.Empty() {
				continue
			}
			left = left.Minus(some)
			if !yield(known, some) {
				return
			}
		}
		var nothing T
		if !left.Empty() {
			yield(nothing, left)
		}
	}
}

// byMove divides buckets by the move that gave them their owner.
func byMove(m cluster.Map, buckets hashmode.Set) map[uint64]hashmode.Set {
	all := map[uint64]hashmode.Set{}
	for run := range m.Of(buckets) {
		some := all[run.MovedAt]
		some.AddRange(run.First, run.Last)
		all[run.MovedAt] = some
	}
	return all
}

// setsOf takes a set out of each service of a ruleset.
func setsOf(rs spec.Ruleset, take func(spec.Service) hashmode.Set) bucketSets {
	sets := bucketSets{}
	for _, s := range rs.Services {
		sets[s.Name] = take(s)
	}
	return sets
}

// ofAService is the work of writing or comparing the rules of one service, in buckets.
const ofAService = 200

// changedBuckets estimates the work of a write: how many buckets have another role than in the previous ruleset. A
// change of the hash changes all buckets in which the node has a role. If the rules change, the rules of all services
// are written, and each service counts as ofAService buckets.
func changedBuckets(before, now spec.Ruleset) (n int) {
	if _, same := now.Changed(before); !same {
		n = ofAService * len(now.Services)
	}
	was := map[string]spec.Service{}
	for _, s := range before.Services {
		was[s.Name] = s
	}
	for _, s := range now.Services {
		b := was[s.Name]
		if b.Hash != s.Hash {
			b = spec.Service{}
		}
		for _, role := range [][2]hashmode.Set{{b.Own, s.Own}, {b.TakenOver, s.TakenOver}, {b.TakingOver, s.TakingOver}, {b.Draining, s.Draining},
			{b.Spared.Intersect(s.Own), s.Spared.Intersect(b.Own)}} {
			if !role[0].Equal(role[1]) {
				n += role[0].Minus(role[1]).Len() + role[1].Minus(role[0]).Len()
			}
		}
	}
	return n
}
