package hashmode

import (
	"errors"
	"fmt"
	"iter"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// Bucket is one slot of the hash, from 0 to the number of buckets less one.
type Bucket uint32

// Set is a set of buckets. The zero Set is empty. Copy a Set with Clone before you change it.
type Set struct {
	words []uint64
}

// NewSet returns the set of the given buckets.
func NewSet(buckets ...Bucket) Set {
	var s Set
	for _, b := range buckets {
		s.Add(b)
	}
	return s
}

// Range returns the set of all buckets from first to last, both included.
func Range(first, last Bucket) Set {
	var s Set
	s.AddRange(first, last)
	return s
}

// Add puts b into the set.
func (s *Set) Add(b Bucket) {
	w := int(b / 64)
	for len(s.words) <= w {
		s.words = append(s.words, 0)
	}
	s.words[w] |= 1 << (b % 64)
}

// AddRange puts all buckets from first to last, both included, into the set.
func (s *Set) AddRange(first, last Bucket) {
	if first > last {
		return
	}
	from, to := int(first/64), int(last/64)
	if more := to + 1 - len(s.words); more > 0 {
		s.words = append(s.words, make([]uint64, more)...)
	}
	for w := from; w <= to; w++ {
		in := ^uint64(0)
		if w == from {
			in <<= first % 64
		}
		if w == to {
			in &= ^uint64(0) >> (63 - last%64)
		}
		s.words[w] |= in
	}
}

// Remove takes b out of the set.
func (s *Set) Remove(b Bucket) {
	if w := int(b / 64); w < len(s.words) {
		s.words[w] &^= 1 << (b % 64)
	}
}

// Has reports whether b is in the set.
func (s Set) Has(b Bucket) bool {
	w := int(b / 64)
	return w < len(s.words) && s.words[w]&(1<<(b%64)) != 0
}

// Len returns the number of buckets in the set.
func (s Set) Len() int {
	n := 0
	for _, w := range s.words {
		n += bits.OnesCount64(w)
	}
	return n
}

// Empty reports whether the set has no bucket.
func (s Set) Empty() bool {
	return !slices.ContainsFunc(s.words, func(w uint64) bool { return w != 0 })
}

// All yields the buckets in rising order.
func (s Set) All() iter.Seq[Bucket] {
	return func(yield func(Bucket) bool) {
		for i, w := range s.words {
			for ; w != 0; w &= w - 1 {
				if !yield(Bucket(i*64 + bits.TrailingZeros64(w))) {
					return
				}
			}
		}
	}
}

// Ranges yields the first and the last bucket of each run of neighbours, in rising order.
func (s Set) Ranges() iter.Seq2[Bucket, Bucket] {
	return func(yield func(first, last Bucket) bool) {
		end := len(s.words) * 64
		for first := s.next(0, true); first < end; {
			behind := s.next(first, false)
			if !yield(Bucket(first), Bucket(behind-1)) {
				return
			}
			first = s.next(behind, true)
		}
	}
}

// next returns the first bucket from a number on that is in the set, or that is not.
func (s Set) next(from int, in bool) int {
	for i := from / 64; i < len(s.words); i++ {
		w := s.words[i]
		if !in {
			w = ^w
		}
		if i == from/64 {
			w &= ^uint64(0) << (from % 64)
		}
		if w != 0 {
			return i*64 + bits.TrailingZeros64(w)
		}
	}
	return len(s.words) * 64
}

// Meets reports whether the set has one of the buckets from first to last.
func (s Set) Meets(first, last Bucket) bool {
	found := s.next(int(first), true)
	return found <= int(last) && found < len(s.words)*64
}

// Clone returns a copy that can be changed without a change of s.
func (s Set) Clone() Set { return Set{words: slices.Clone(s.words)} }

// Equal reports whether both sets have the same buckets.
func (s Set) Equal(t Set) bool {
	if s.same(t) {
		return true
	}
	both := min(len(s.words), len(t.words))
	return slices.Equal(s.words[:both], t.words[:both]) && Set{s.words[both:]}.Empty() && Set{t.words[both:]}.Empty()
}

// Within reports whether all buckets of s are in t.
func (s Set) Within(t Set) bool {
	if s.same(t) {
		return true
	}
	for i, w := range s.words {
		if i < len(t.words) {
			w &^= t.words[i]
		}
		if w != 0 {
			return false
		}
	}
	return true
}

// same reports whether both are one set in memory.
func (s Set) same(t Set) bool {
	return len(s.words) == len(t.words) && (len(s.words) == 0 || &s.words[0] == &t.words[0])
}

// Minus returns the buckets of s that are not in t.
func (s Set) Minus(t Set) Set {
	r := s.Clone()
	for i := range r.words {
		if i < len(t.words) {
			r.words[i] &^= t.words[i]
		}
	}
	return r
}

// Intersect returns the buckets that are in s and in t.
func (s Set) Intersect(t Set) Set {
	r := s.Clone()
	for i := range r.words {
		if i < len(t.words) {
			r.words[i] &= t.words[i]
		} else {
			r.words[i] = 0
		}
	}
	return r
}

// Union returns the buckets that are in s or in t.
func (s Set) Union(t Set) Set {
	if len(s.words) < len(t.words) {
		s, t = t, s
	}
	r := s.Clone()
	for i, w := range t.words {
		r.words[i] |= w
	}
	return r
}

// UnionOf returns the buckets that are in any of the sets. If only one of them has buckets, it returns that set, so
// Clone the result before you change it.
func UnionOf(sets ...Set) (all Set) {
	for _, s := range sets {
		switch {
		case s.Empty():
		case len(all.words) == 0:
			all = s
		default:
			all = all.Union(s)
		}
	}
	return all
}

// String writes the set as sorted ranges, as in "0-340,350". The empty set is the empty string.
func (s Set) String() string {
	var text []byte
	for first, last := range s.Ranges() {
		if len(text) > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendUint(text, uint64(first), 10)
		if last > first {
			text = strconv.AppendUint(append(text, '-'), uint64(last), 10)
		}
	}
	return string(text)
}

// ErrSet is the error for a text that is no set of buckets.
var ErrSet = errors.New("not a list of buckets")

// ParseSet reads what String writes, as in "7" or "0-63,100", in any order. Each bucket must be
// below buckets.
func ParseSet(text string, buckets int) (Set, error) {
	var s Set
	if text == "" {
		return s, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		lo, hi, isRange := strings.Cut(part, "-")
		if !isRange {
			hi = lo
		}
		first, err1 := strconv.ParseUint(lo, 10, 32)
		last, err2 := strconv.ParseUint(hi, 10, 32)
		if err1 != nil || err2 != nil || first > last {
			return Set{}, fmt.Errorf("%w: %q (write them as in 7 or 0-63,100)", ErrSet, text)
		}
		if last >= uint64(buckets) {
			return Set{}, fmt.Errorf("%w: %q: bucket %d out of range (0 to %d)", ErrSet, text, last, buckets-1)
		}
		s.AddRange(Bucket(first), Bucket(last))
	}
	return s, nil
}
