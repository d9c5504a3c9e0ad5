package cluster

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"earshot/hashmode"
)

// mapOf returns the map with these slots.
func mapOf(slots ...Slot) (m Map) {
	for _, slot := range slots {
		m.add(1, slot)
	}
	return m
}

// A map of runs does what a list of slots would do.
func TestMapMatchesItsModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var list []Slot
		for _, owner := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b"}), 1, 150).Draw(t, "owners") {
			list = append(list, Slot{Owner: owner})
		}
		m, original := mapOf(list...), mapOf(list...)
		var changed hashmode.Set
		for edit := range rapid.IntRange(0, 5).Draw(t, "edits") {
			some := hashmode.NewSet(rapid.SliceOf(rapid.Custom(func(t *rapid.T) hashmode.Bucket {
				return hashmode.Bucket(rapid.IntRange(0, 200).Draw(t, "bucket"))
			})).Draw(t, "buckets")...)
			change := func(s Slot) Slot { return s.moved("c", uint64(edit)) }
			before, text := m, fmt.Sprint(slices.Collect(m.Runs()))
			m, changed = m.edit(some, change), changed.Union(some)
			require.Equal(t, text, fmt.Sprint(slices.Collect(before.Runs())), "an edit must not change the former map")
			for b := range list {
				if some.Has(hashmode.Bucket(b)) {
					list[b] = change(list[b])
				}
			}
		}
		require.Equal(t, original, m.With(changed, original), "%+v with the old slots", m)
		moved := func(s Slot) bool { return s.Owner == "c" }
		if some := m.Where(m.Buckets(), moved); !some.Equal(changed.Intersect(m.Buckets())) {
			t.Fatalf("buckets %s moved, want those of %s", some, changed)
		}
		require.Equal(t, len(list), m.Len(), "buckets")
		for b, slot := range m.All() {
			if !slot.equal(list[b]) || !slot.equal(m.At(b)) {
				t.Fatalf("bucket %d is %+v, by itself %+v, want %+v", b, slot, m.At(b), list[b])
			}
		}
		require.Equal(t, mapOf(list...), m, "equal maps differ")
		first, last := hashmode.Bucket(rapid.IntRange(0, 160).Draw(t, "first")), hashmode.Bucket(rapid.IntRange(0, 160).Draw(t, "last"))
		next := first
		for run := range m.Between(first, last) {
			if run.First != next || run.Last > last || !run.equal(m.At(run.First)) || !run.equal(m.At(run.Last)) {
				t.Fatalf("between %d and %d: %+v", first, last, run)
			}
			next = run.Last + 1
		}
		if end := min(last+1, hashmode.Bucket(len(list))); first < end && next != end {
			t.Fatalf("between %d and %d it ends before %d", first, last, next)
		}
		data, err := json.Marshal(m)
		var back Map
		if err != nil || json.Unmarshal(data, &back) != nil || !reflect.DeepEqual(m, back) {
			t.Fatalf("%s reads back as %+v (%v)", data, back, err)
		}
	})
}

// What a command costs does not depend on the services that it leaves alone.
func BenchmarkOneBucketMoves(b *testing.B) {
	for _, services := range []int{1, 5, 50} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			s := NewState()
			apply := func(c Command) {
				var err error
				s, err = s.Apply(s.Index+1, 1, c)
				require.NoError(b, err)
			}
			apply(join("a"))
			apply(join("b"))
			for i := range services {
				d := web(hashmode.MaxBuckets)
				d.Name, d.Ports = fmt.Sprint("web", i), []string{fmt.Sprint("tcp/", i+1)}
				apply(Command{Define: &Define{Definition: d, Seed: 7}})
				apply(Command{Assign: &Assign{Epoch: s.Epoch, Moves: []Move{{d.Name, "0-32767", "a"}, {d.Name, "32768-65535", "b"}}}})
			}
			for i := 0; b.Loop(); i++ {
				apply(Command{Pin: &Pin{Service: "web0", Buckets: fmt.Sprint(i % 1000), Node: string("ab"[i/1000%2])}})
			}
		})
	}
}
