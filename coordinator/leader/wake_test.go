package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestWhichNewsDoesNotWaitForTheLeadersTimer(t *testing.T) {
	renewal := func(change func(*leaderFixture, *protocol.Renewal)) func(*leaderFixture) {
		return func(f *leaderFixture) {
			r := f.request("b")
			change(f, &r)
			assert.NoError(f.t, f.renew(r), "grant")
		}
	}
	for name, c := range map[string]struct {
		news  func(*leaderFixture)
		wakes bool
	}{
		"a plain renewal":       {renewal(func(*leaderFixture, *protocol.Renewal) {}), false},
		"a node fails a check":  {renewal(func(_ *leaderFixture, r *protocol.Renewal) { r.NotReady = map[string]string{"web": "refused"} }), true},
		"it passes a fallback":  {renewal(func(_ *leaderFixture, r *protocol.Renewal) { r.FallbackReady = map[string]bool{"web": true} }), true},
		"it has a full plan":    {renewal(func(f *leaderFixture, r *protocol.Renewal) { f.installing.Store(r.Applied) }), true},
		"it answers heartbeats": {func(f *leaderFixture) { f.Confirmed(fixtureTerm, "id-b", time.Now(), nil) }, true},
		"two nodes have another state": {renewal(func(f *leaderFixture, r *protocol.Renewal) {
			own := f.request("a")
			own.State = cluster.Digest{Index: r.Applied, Sum: 1}
			r.State = own.State
			assert.ErrorIs(f.t, f.renew(own), protocol.ErrStateDiffers, "the first")
		}), true},
	} {
		withLeader(t, name, func(f *leaderFixture) {
			f.term = 0 // the loop begins the term
			go func() { _ = f.lead(f.t.Context()) }()
			time.Sleep(fixtureLease / 5)
			synctest.Wait()
			before := f.parts.steps.Load()
			c.news(f)
			synctest.Wait()
			assert.Equal(f.t, c.wakes, f.parts.steps.Load() > before, "a step follows at once")
		})
	}
}
