package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// A node has map 1 while map 2 is due, and asks every 10 ms.
func TestLagP5(t *testing.T) {
	const ms, lease, never = time.Millisecond, 300 * time.Millisecond, time.Hour
	for name, c := range map[string]struct {
		says                protocol.Renewal
		outrun, awaited     time.Duration // from then on
		commit, commitTakes time.Duration // one begins then
		refused             time.Duration // after that
	}{
		"its kernel hangs":                 {awaited: never, refused: lease},
		"it writes a large map":            {says: protocol.Renewal{Writing: 6000}, refused: lease + 600*ms},
		"all nodes write slowly":           {says: protocol.Renewal{Writing: 6000}, outrun: never, refused: never},
		"another one is done":              {says: protocol.Renewal{Writing: 6000}, outrun: time.Second, refused: 1890 * ms},
		"its disk, and nobody waits":       {says: protocol.Renewal{Disk: time.Second}, awaited: never, commit: 10 * ms, refused: never},
		"its disk, and clients wait":       {says: protocol.Renewal{Disk: time.Second}, commit: 10 * ms, refused: lease},
		"clients begin to wait":            {says: protocol.Renewal{Disk: time.Second}, awaited: time.Second, commit: 1100 * ms, refused: 1290 * ms},
		"no commit since they wait":        {says: protocol.Renewal{Disk: time.Second}, awaited: time.Second, commit: 10 * ms, refused: never},
		"the other disks are slow as well": {says: protocol.Renewal{Disk: time.Second}, commit: 10 * ms, commitTakes: 200 * ms, refused: lease + 400*ms},
		"slow commits, and nobody waits":   {awaited: never, commit: 10 * ms, commitTakes: 200 * ms, refused: never},
	} {
		var g lag
		var began time.Time
		c.says.Applied = 1
		refused := never
		for at := time.Duration(0); at < 5*time.Second && refused == never; at += 10 * ms {
			s := lagContext{lease: lease, peerHasMap: func() bool { return at >= c.outrun }, clientsWait: func() bool { return at >= c.awaited }}
			if at >= c.commit+c.commitTakes {
				s.commits = commitTimes{began: began.Add(c.commit), ended: began.Add(c.commit + c.commitTakes)}
			}
			if g.observe(began.Add(at), c.says, true, &cluster.State{Index: 2}); g.refuses(began.Add(at), s) {
				refused = at - 10*ms
			}
		}
		if refused != c.refused {
			t.Errorf("%s: refused after %v, want %v", name, refused, c.refused)
		}
	}
}

func TestOnlyARefusedNodeStaysSlowP5(t *testing.T) {
	var g lag
	now := time.Now()
	for _, step := range []struct {
		name            string
		applied, due    uint64
		slow, staysSlow bool
	}{
		{name: "slow, but in time", applied: 1, due: 2, slow: true},
		{name: "refused", applied: 1, due: 2, slow: true, staysSlow: true},
		{name: "it has caught up slowly", applied: 2, due: 2, slow: true, staysSlow: true},
		{name: "a comparison was fast", applied: 2, due: 2},
		{name: "slow once more", applied: 2, due: 3, slow: true},
	} {
		now = now.Add(time.Second)
		g.observe(now, protocol.Renewal{Applied: step.applied, SlowMaps: step.slow}, true, &cluster.State{Index: step.due})
		g.refuses(now, lagContext{lease: 300 * time.Millisecond})
		assert.Equal(t, step.staysSlow, g.staysSlow(), "%s: stays slow", step.name)
	}
}
