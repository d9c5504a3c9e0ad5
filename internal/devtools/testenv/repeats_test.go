package testenv

import (
	"slices"
	"testing"
)

func TestRepeatsTakeTurnsOnlyInASweep(t *testing.T) {
	for seed, want := range map[string][]int{"": {7, 8, 9}, "1": {8}, "2": {9}, "3": {7}} {
		t.Setenv("SIMSWEEP", seed)
		if got := Repeats(7, 8, 9); !slices.Equal(got, want) {
			t.Errorf("seed %q: %v, want %v", seed, got, want)
		}
	}
}
