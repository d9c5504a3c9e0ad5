package hashmode

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// modelSet is a set of buckets as a map, with which Set is compared.
type modelSet map[Bucket]bool

func (m modelSet) sorted() []Bucket { return slices.Sorted(maps.Keys(m)) }

func drawSet(t *rapid.T, name string) (Set, modelSet) {
	var s Set
	m := modelSet{}
	for _, b := range rapid.SliceOfN(rapid.Uint32Range(0, 300), 0, 80).Draw(t, name) {
		s.Add(Bucket(b))
		m[Bucket(b)] = true
	}
	for _, b := range rapid.SliceOfN(rapid.Uint32Range(0, 300), 0, 20).Draw(t, name+" without") {
		s.Remove(Bucket(b))
		delete(m, Bucket(b))
	}
	return s, m
}

func TestSetMatchesItsModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, m := drawSet(t, "set")
		u, n := drawSet(t, "other")
		if got := slices.Collect(s.All()); !slices.Equal(got, m.sorted()) || s.Len() != len(m) || s.Empty() != (len(m) == 0) {
			t.Fatalf("set %v, want %v", got, m.sorted())
		}
		union, minus, both := maps.Clone(m), maps.Clone(m), maps.Clone(m)
		maps.Copy(union, n)
		maps.DeleteFunc(minus, func(b Bucket, _ bool) bool { return n[b] })
		if got := slices.Collect(s.Union(u).All()); !slices.Equal(got, union.sorted()) {
			t.Fatalf("union %v, want %v", got, union.sorted())
		}
		if got := slices.Collect(s.Minus(u).All()); !slices.Equal(got, minus.sorted()) {
			t.Fatalf("minus %v, want %v", got, minus.sorted())
		}
		maps.DeleteFunc(both, func(b Bucket, _ bool) bool { return !n[b] })
		if got := slices.Collect(s.Intersect(u).All()); !slices.Equal(got, both.sorted()) {
			t.Fatalf("in both %v, want %v", got, both.sorted())
		}
		if !UnionOf(s, Set{}, u).Equal(s.Union(u)) || !UnionOf(Set{}, s).Equal(s) || !UnionOf().Empty() {
			t.Fatalf("union of %v and %v: %v", s, u, UnionOf(s, Set{}, u))
		}
		if first, last := Bucket(len(m)), Bucket(len(m)+len(n)); s.Meets(first, last) == s.Intersect(Range(first, last)).Empty() {
			t.Fatalf("%v meets %d to %d: %v", s, first, last, s.Meets(first, last))
		}
		var ranges Set
		for first, last := range s.Ranges() {
			if first > 0 && s.Has(first-1) || s.Has(last+1) {
				t.Fatalf("%v has a longer range than %d to %d", s, first, last)
			}
			ranges.AddRange(first, last)
		}
		require.True(t, ranges.Equal(s), "the ranges of %v are %v", s, ranges)
		if s.Within(u) != (len(minus) == 0) || !s.Within(s) {
			t.Fatalf("%v within %v: %v", s, u, s.Within(u))
		}
		require.Equal(t, maps.Equal(m, n), s.Equal(u), "%v equal to %v", s, u)
		before := s.String()
		c := s.Clone()
		c.Add(299)
		c.Remove(0)
		require.Equal(t, before, s.String(), "a clone's change shows in the set")
	})
}

func TestSetTextReadsBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, _ := drawSet(t, "set")
		back, err := ParseSet(s.String(), 301)
		if err != nil || !back.Equal(s) {
			t.Fatalf("%q reads back as %q (%v)", s, back, err)
		}
	})
}

func TestSetText(t *testing.T) {
	for text, want := range map[string]Set{
		"":            {},
		"7":           NewSet(7),
		"0-2":         Range(0, 2),
		"0-2,63-65":   Range(0, 2).Union(Range(63, 65)),
		"1,3,5-6,127": NewSet(1, 3, 5, 6, 127),
	} {
		if got := want.String(); got != text {
			t.Errorf("written as %q, want %q", got, text)
		}
	}
	for _, text := range []string{"x", "1-", "-1", "3-2", "1,,2", "128", "0-128", "1 2", "4294967296", ","} {
		if s, err := ParseSet(text, 128); !errors.Is(err, ErrSet) {
			t.Errorf("%q is read as %q (%v)", text, s, err)
		}
	}
}
