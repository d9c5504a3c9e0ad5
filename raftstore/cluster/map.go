package cluster

import (
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	"earshot/hashmode"
)

// Map has one slot for each bucket of a service. Neighbours mostly have equal slots, so the map keeps runs of them:
// what it costs depends on their number, and not on the number of buckets. A Map never changes. An edit makes a new
// Map.
type Map struct {
	ends  []hashmode.Bucket `json:"-"` // the first bucket behind each run
	slots []Slot            // one for each run
}

// Run is a stretch of buckets with equal slots.
type Run struct {
	First, Last hashmode.Bucket // both included
	Slot
}

// Slot says which nodes serve one bucket.
type Slot struct {
	// Owner serves new flows. It is empty until the first plan, and after its node was forgotten.
	Owner string `json:"owner"`
	// MovedAt is the index of the last change of owner.
	MovedAt uint64 `json:"since"`
	// FormerOwners names, sorted, the other nodes that may still have flows (rule P12).
	FormerOwners []string `json:"from,omitempty"`
	// Fenced names, sorted, the former owners that have only TCP connections left, because they were declared dead.
	// Nobody waits for them or asks them, but the owner resets nothing (rule G1).
	Fenced []string `json:"fenced,omitempty"`
	// Home names the node that had to give the bucket up. It gets it back before any other (rule G5).
	Home string `json:"home,omitempty"`
	// Pin names the node to which the operator has moved the bucket by hand.
	Pin string `json:"pin,omitempty"`
}

// withoutOwner returns the map of a new service.
func withoutOwner(buckets int) (m Map) {
	m.add(buckets, Slot{})
	return m
}

// add appends buckets that have the same slot. The map must not be in use yet.
func (m *Map) add(buckets int, slot Slot) {
	end := hashmode.Bucket(m.Len() + buckets)
	last := len(m.slots) - 1
	if buckets <= 0 {
		return
	}
	if last >= 0 && m.slots[last].equal(slot) {
		m.ends[last] = end
		return
	}
	m.ends, m.slots = append(m.ends, end), append(m.slots, slot)
}

// Len returns the number of buckets.
func (m Map) Len() int {
	if len(m.ends) == 0 {
		return 0
	}
	return int(m.ends[len(m.ends)-1])
}

// Buckets returns all buckets.
func (m Map) Buckets() (all hashmode.Set) {
	if n := m.Len(); n > 0 {
		all.AddRange(0, hashmode.Bucket(n-1))
	}
	return all
}

// At returns the slot of a bucket, which the map must have.
func (m Map) At(b hashmode.Bucket) Slot {
	i, _ := slices.BinarySearch(m.ends, b+1)
	return m.slots[i]
}

// All yields all buckets with their slots. Runs is much faster.
func (m Map) All() iter.Seq2[hashmode.Bucket, Slot] {
	return func(yield func(hashmode.Bucket, Slot) bool) {
		for r := range m.Runs() {
			for b := r.First; b <= r.Last; b++ {
				if !yield(b, r.Slot) {
					return
				}
			}
		}
	}
}

// Runs yields the runs of equal slots, in the order of their buckets.
func (m Map) Runs() iter.Seq[Run] { return m.Between(0, hashmode.MaxBuckets) }

// Of yields the runs of some buckets.
func (m Map) Of(buckets hashmode.Set) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		for first, last := range buckets.Ranges() {
			for r := range m.Between(first, last) {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// Between yields the runs from one bucket to another, as far as the map has these.
func (m Map) Between(first, last hashmode.Bucket) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		next := first
		i, _ := slices.BinarySearch(m.ends, first+1)
		for ; i < len(m.ends) && next <= last; i++ {
			r := Run{next, min(m.ends[i]-1, last), m.slots[i]}
			if !yield(r) {
				return
			}
			next = r.Last + 1
		}
	}
}

// Any reports whether a condition holds for the slot of some bucket.
func (m Map) Any(condition func(Slot) bool) bool { return slices.ContainsFunc(m.slots, condition) }

// Where returns the given buckets for whose slots a condition holds.
func (m Map) Where(buckets hashmode.Set, condition func(Slot) bool) (some hashmode.Set) {
	for r := range m.Of(buckets) {
		if condition(r.Slot) {
			some.AddRange(r.First, r.Last)
		}
	}
	return some
}

// edit returns the map in which f has changed the slots of some buckets.
func (m Map) edit(buckets hashmode.Set, f func(Slot) Slot) Map {
	return m.replace(buckets, func(first, last hashmode.Bucket) iter.Seq[Run] {
		return func(yield func(Run) bool) {
			for r := range m.Between(first, last) {
				r.Slot = f(r.Slot)
				if !yield(r) {
					return
				}
			}
		}
	})
}

// With returns the map in which some buckets have the slots of another map, which must have them.
func (m Map) With(buckets hashmode.Set, other Map) Map {
	if buckets.Empty() {
		return m
	}
	return m.replace(buckets, other.Between)
}

// replace returns the map with other runs for some buckets.
func (m Map) replace(buckets hashmode.Set, runs func(first, last hashmode.Bucket) iter.Seq[Run]) Map {
	next := Map{make([]hashmode.Bucket, 0, len(m.ends)+2), make([]Slot, 0, len(m.slots)+2)}
	add := func(runs iter.Seq[Run]) {
		for r := range runs {
			next.add(r.Len(), r.Slot)
		}
	}
	done := hashmode.Bucket(0)
	for first, last := range buckets.Ranges() {
		if first > done {
			add(m.Between(done, first-1))
		}
		add(runs(first, last))
		done = last + 1
	}
	add(m.Between(done, hashmode.MaxBuckets))
	return next
}

// Len returns the number of buckets in the run.
func (r Run) Len() int { return int(r.Last-r.First) + 1 }

func (s Slot) equal(t Slot) bool {
	return s.Owner == t.Owner && s.MovedAt == t.MovedAt && s.Pin == t.Pin && s.Home == t.Home &&
		slices.Equal(s.FormerOwners, t.FormerOwners) && slices.Equal(s.Fenced, t.Fenced)
}

// moved returns the slot after a move to the node at the index. The old owner becomes a former one.
func (s Slot) moved(to string, index uint64) Slot {
	if s.Owner == to {
		return s
	}
	former := slices.Clone(s.FormerOwners)
	if s.Owner != "" {
		former = append(former, s.Owner)
	}
	slices.Sort(former)
	s.Owner, s.MovedAt, s.FormerOwners = to, index, slices.Compact(former)
	if s.Home == to {
		s.Home = ""
	}
	return s.without(to)
}

// without returns the slot without the node among its former owners, fenced or not.
func (s Slot) without(node string) Slot {
	s.FormerOwners, s.Fenced = except(s.FormerOwners, node), except(s.Fenced, node)
	return s
}

func except(nodes []string, node string) []string {
	if slices.Contains(nodes, node) {
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return n == node })
	}
	if len(nodes) == 0 {
		return nil // as in a state from a snapshot
	}
	return nodes
}

// storedRun is a run in JSON.
type storedRun struct {
	Count int `json:"n"`
	Slot
}

// MarshalJSON writes the runs.
func (m Map) MarshalJSON() ([]byte, error) {
	runs := []storedRun{}
	for r := range m.Runs() {
		runs = append(runs, storedRun{Count: r.Len(), Slot: r.Slot})
	}
	return json.Marshal(runs)
}

// UnmarshalJSON reads what MarshalJSON writes.
func (m *Map) UnmarshalJSON(data []byte) error {
	var runs []storedRun
	if err := decodeState(data, &runs); err != nil {
		return err
	}
	var read Map
	for _, r := range runs {
		if r.Count < 1 || read.Len()+r.Count > hashmode.MaxBuckets {
			return fmt.Errorf("read map: run of %d buckets after %d", r.Count, read.Len())
		}
		read.add(r.Count, r.Slot)
	}
	*m = read
	return nil
}
