package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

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
		assert.Equal(t, step.want, r.lately(now, step.node, "db"), "%+v", step)
	}
}
