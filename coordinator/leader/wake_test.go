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
	renewal := func(change func(*scene, *protocol.Renewal)) func(*scene) {
		return func(s *scene) {
			r := s.request("b")
			change(s, &r)
			assert.NoError(s.t, s.renew(r), "grant")
		}
	}
	for name, c := range map[string]struct {
		news  func(*scene)
		steps bool
	}{
		"a plain renewal":       {renewal(func(*scene, *protocol.Renewal) {}), false},
		"a node fails a check":  {renewal(func(_ *scene, r *protocol.Renewal) { r.NotReady = map[string]string{"web": "refused"} }), true},
		"it passes a fallback":  {renewal(func(_ *scene, r *protocol.Renewal) { r.FallbackReady = map[string]bool{"web": true} }), true},
		"it has a full plan":    {renewal(func(s *scene, r *protocol.Renewal) { s.installing.Store(r.Applied) }), true},
		"it answers heartbeats": {func(s *scene) { s.Confirmed(sceneTerm, "id-b", time.Now(), nil) }, true},
		"two nodes have another state": {renewal(func(s *scene, r *protocol.Renewal) {
			own := s.request("a")
			own.State = cluster.Digest{Index: r.Applied, Sum: 1}
			r.State = own.State
			assert.ErrorIs(s.t, s.renew(own), protocol.ErrStateDiffers, "the first")
		}), true},
	} {
		inScene(t, name, func(s *scene) {
			s.term = 0 // the loop begins the term
			go func() { _ = s.lead(s.t.Context()) }()
			time.Sleep(sceneLease / 5)
			synctest.Wait()
			before := s.parts.steps.Load()
			c.news(s)
			synctest.Wait()
			assert.Equal(s.t, c.steps, s.parts.steps.Load() > before, "a step follows at once")
		})
	}
}
