package protocol

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"earshot/raftstore/cluster"
)

// Handoff stands for all buckets that one command gave to one node.
type Handoff struct {
	Since uint64 `json:"since"`
	To    string `json:"to"`
}

// HandoffOf is the handoff by which the bucket got its owner.
func HandoffOf(slot cluster.Slot) Handoff { return Handoff{slot.MovedAt, slot.Owner} }

// Compare orders handoffs by their index, then by their node.
func (h Handoff) Compare(other Handoff) int {
	return cmp.Or(cmp.Compare(h.Since, other.Since), cmp.Compare(h.To, other.To))
}

// Progress is how far a node's kernel is, in indices of maps. It only rises, so news of it may be late, lost or doubled
// (P13).
type Progress struct {
	// Applied is the newest map in the kernel.
	Applied uint64 `json:"held"`
	// Released: in all buckets that this map, or an older one, gave to others, the kernel opens no
	// flow any more. It is behind Applied while the new owner of a bucket is not ready yet.
	Released uint64 `json:"released"`
	// ReleasedLater are later handoffs, in order, that are released, too. Their new owners need not
	// wait until those before them are.
	ReleasedLater []Handoff `json:"also,omitempty"`
}

// Max merges two reports of one node's progress.
func (p Progress) Max(q Progress) Progress {
	higher := Progress{Applied: max(p.Applied, q.Applied), Released: max(p.Released, q.Released)}
	for _, h := range slices.Concat(p.ReleasedLater, q.ReleasedLater) {
		if h.Since > higher.Released {
			higher.ReleasedLater = append(higher.ReleasedLater, h)
		}
	}
	slices.SortFunc(higher.ReleasedLater, Handoff.Compare)
	higher.ReleasedLater = slices.Compact(higher.ReleasedLater)
	return higher
}

func (p Progress) equal(q Progress) bool {
	return p.Applied == q.Applied && p.Released == q.Released && slices.Equal(p.ReleasedLater, q.ReleasedLater)
}

// Reaches reports whether the node has got at least as far as q.
func (p Progress) Reaches(q Progress) bool { return p.Max(q).equal(p) }

// released reports whether the node opens no flow any more in a bucket that it may have had.
func (p Progress) released(slot cluster.Slot) bool {
	return slot.MovedAt <= p.Released || slices.Contains(p.ReleasedLater, HandoffOf(slot))
}

// ProgressOfAll has the progress of all nodes, by name.
type ProgressOfAll map[string]Progress

// Ready reports whether the bucket's new owner has the map that gave it the bucket. From then on it
// keeps the packets that the former owner drops.
func (all ProgressOfAll) Ready(slot cluster.Slot) bool {
	return all[slot.Owner].Applied >= slot.MovedAt
}

// Released reports whether all former owners have released the bucket.
func (all ProgressOfAll) Released(slot cluster.Slot) bool { return all.ReleasedTo("", slot) }

// ReleasedTo reports whether all former owners but the node itself have released the bucket.
func (all ProgressOfAll) ReleasedTo(node string, slot cluster.Slot) bool {
	return !slices.ContainsFunc(slot.FormerOwners, func(former string) bool {
		return former != node && !all[former].released(slot)
	})
}

// ProgressBoard is what this node knows of the progress of all nodes.
type ProgressBoard struct {
	// Changed signals when a node has got further.
	Changed chan struct{}

	mu  sync.Mutex
	all ProgressOfAll // never changed: what rises makes a new map
}

func NewProgressBoard() *ProgressBoard {
	return &ProgressBoard{all: ProgressOfAll{}, Changed: make(chan struct{}, 1)}
}

// Learn records the progress of some nodes.
func (b *ProgressBoard) Learn(news ProgressOfAll) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var next ProgressOfAll
	for node, p := range news {
		if b.all[node].Reaches(p) {
			continue
		}
		if next == nil {
			next = maps.Clone(b.all)
		}
		next[node] = b.all[node].Max(p)
	}
	if next != nil {
		b.all = next
		Signal(b.Changed)
	}
}

// All returns what is known now. The caller must not change it.
func (b *ProgressBoard) All() ProgressOfAll {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.all
}
