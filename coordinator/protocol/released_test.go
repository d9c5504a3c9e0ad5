package protocol

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestEveryFormerOwnerMustReleaseP13(t *testing.T) {
	slot := cluster.Slot{Owner: "c", FormerOwners: []string{"a", "b"}, MovedAt: 7}
	for name, c := range map[string]struct {
		ofB  Progress
		want bool
	}{
		"the map of the move": {ofB: Progress{Released: 7}, want: true},
		"the map before":      {ofB: Progress{Applied: 9, Released: 6}, want: false},
		"this handoff alone":  {ofB: Progress{ReleasedLater: []Handoff{{7, "c"}}}, want: true},
		"other handoffs":      {ofB: Progress{ReleasedLater: []Handoff{{7, "d"}, {8, "c"}}}, want: false},
	} {
		all := ProgressOfAll{"a": {Released: 9}, "b": c.ofB}
		if all.Released(slot) != c.want {
			t.Errorf("b has released %s: the bucket is released: %v", name, !c.want)
		}
		assert.True(t, all.ReleasedTo("b", slot), "b has released %s, and waits for itself", name)
	}
}
