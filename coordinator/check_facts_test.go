package coordinator

import (
	"testing"
	"time"

	"earshot/raftstore/cluster"
)

func TestAStandbyThatHasFailedIsNoBetterForSomeTime(t *testing.T) {
	var r recentFailures
	now := time.Now()
	forgiven, failed := cluster.Node{Name: "b"}, cluster.Node{Name: "b", Failures: map[string]int{"db": 1}}
	for _, step := range []struct {
		after time.Duration
		node  cluster.Node
		want  bool
	}{{0, forgiven, false}, {0, failed, true}, {standbyMemory - time.Second, forgiven, true}, {time.Second, forgiven, false}} {
		now = now.Add(step.after)
		if got := r.lately(now, step.node, "db"); got != step.want {
			t.Errorf("%+v: %v", step, got)
		}
	}
}
