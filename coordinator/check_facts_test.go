package coordinator

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func TestStandbyFailureIsRememberedForSomeTime(t *testing.T) {
	var r recentFailures
	now := time.Now()
	forgiven, failed := cluster.Node{Name: "b"}, cluster.Node{Name: "b", Failures: map[string]int{"db": 1}}
	for _, step := range []struct {
		after time.Duration
		node  cluster.Node
		want  bool
	}{
		{node: forgiven, want: false},
		{node: failed, want: true},
		{after: standbyMemory - time.Second, node: forgiven, want: true},
		{after: time.Second, node: forgiven, want: false},
	} {
		now = now.Add(step.after)
		if got := r.lately(now, step.node, "db"); got != step.want {
			t.Errorf("%+v: %v", step, got)
		}
	}
}
