package handoff

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

func TestOnlyAPacketFromAfterTheFaultShowsAClientS17(t *testing.T) {
	for name, c := range map[string]struct {
		came   time.Duration // after the nodes lost contact
		others []string
		shows  bool
	}{
		"queued by the guard":           {came: time.Millisecond, shows: true},
		"queued before the fault":       {came: -time.Millisecond},
		"queued for a drain, read late": {came: time.Millisecond, others: []string{"a"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode("b", protocol.Timing{}, coordtest.NewHistory(t), &coordtest.ModelKernel{}, &fakeDeps{})
			p := queuedPacket{Service: "web", came: time.Now().Add(c.came), others: c.others}
			n.Guard(false, true, false)
			time.Sleep(time.Second)
			n.Guard(true, true, false)
			_, applied := n.shared.guard.over(spec.Ruleset{Services: []spec.Service{{Name: "web", Own: hashmode.NewSet(0)}}})
			applied()
			n.shared.guard.stepFor(p, true)
			if shows := len(n.Held()) > 0; shows != c.shows {
				t.Errorf("%s: shows a client: %t", name, shows)
			}
		})
	}
}

// A node that starts alone claims by a state that no leader has let it apply.
func TestTheGuardDecidesWhileTheLogIsReplayedS17P11(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueueFixture(t)
		q.Lease = runningLease{q.deps}
		q.published.Store(&openBuckets{index: 1000})
		(&Node{shared: q.shared}).Guard(true, true, true)
		_, applied := q.guard.over(spec.Ruleset{Services: []spec.Service{{Name: "web", Own: hashmode.NewSet(0)}}})
		applied()
		q.packet(1, "192.0.2.1:1")
		assert.Equal(t, spec.Pass, q.after(time.Millisecond, 1), "verdict")
	})
}
