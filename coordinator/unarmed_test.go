package coordinator

import (
	"testing"
	"time"
)

func TestOnlyANodeThatStaysUnarmedWarns(t *testing.T) {
	var u unarmed
	now, peer := time.Now(), []string{"n2"}
	for i, step := range []struct {
		awaited []string
		want    int
	}{{peer, 0}, {peer, 1}, {nil, 0}, {peer, 0}} {
		now = now.Add(armsWithin * time.Second)
		got := u.warnings(now, time.Second, step.awaited)
		if len(got) != step.want {
			t.Errorf("step %d: %v", i, got)
		}
	}
}
