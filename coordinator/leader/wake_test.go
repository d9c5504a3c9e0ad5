package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

func TestEventsThatWakeLeaderLoop(t *testing.T) {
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
		"a plain renewal":       {news: renewal(func(*leaderFixture, *protocol.Renewal) {}), wakes: false},
		"a node fails a check":  {news: renewal(func(_ *leaderFixture, r *protocol.Renewal) { r.NotReady = map[string]string{"web": "refused"} }), wakes: true},
		"it passes a fallback":  {news: renewal(func(_ *leaderFixture, r *protocol.Renewal) { r.FallbackReady = map[string]bool{"web": true} }), wakes: true},
		"it has a full plan":    {news: renewal(func(f *leaderFixture, r *protocol.Renewal) { f.installing.Store(r.Applied) }), wakes: true},
		"it answers heartbeats": {news: func(f *leaderFixture) { f.Confirmed(fixtureTerm, "id-b", time.Now(), nil) }, wakes: true},
		"two nodes have another state": {news: renewal(func(f *leaderFixture, r *protocol.Renewal) {
			own := f.request("a")
			own.State = cluster.Digest{Index: r.Applied, Sum: 1}
			r.State = own.State
			assert.ErrorIs(f.t, f.renew(own), protocol.ErrStateDiffers, "the first")
		}), wakes: true},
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
