package survivor

import (
	"testing"

	"earshot/raftstore/cluster"
)

func TestBeaconsFollowAKeyRotation(t *testing.T) {
	old, next := []byte("old"), []byte("next")
	keys := [][]byte{next, old}
	s := &Survivor{Config: Config{Node: "a", Keys: func() [][]byte { return keys }}}
	two := cluster.NewState()
	two.Nodes["a"], two.Nodes["b"] = cluster.Node{Name: "a"}, cluster.Node{Name: "b"}
	s.seen.Store(&view{state: two})
	heard := func(key []byte) bool {
		_, err := s.fromOther(beacon{}.encode(key, "b"))
		return err == nil
	}
	if !heard(old) || !heard(next) {
		t.Error("a beacon is refused during the rotation")
	}
	if keys = keys[:1]; heard(old) || !heard(next) {
		t.Error("the new key is not the only one after the rotation")
	}
}
