package coordinator

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// slowKernel takes its time for maps and for questions.
type slowKernel struct{ *coordtest.ModelKernel }

func (k slowKernel) Apply(rs spec.Ruleset) error {
	time.Sleep(50 * time.Millisecond)
	return k.ModelKernel.Apply(rs)
}

func (k slowKernel) XDP() (bool, error) {
	time.Sleep(7 * time.Millisecond)
	return k.ModelKernel.XDP()
}

// A renewal that is made while the kernel gets a map says so, or has the map. The leader would take the node
// for one that does not follow (rule P5).
func TestARenewalKnowsOfTheMapUnderWayP5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		timing, err := protocol.NewTiming(300*time.Millisecond, 4*time.Millisecond, 10*time.Second)
		require.NoError(t, err)
		f := &coordinatorFixture{kernel: &coordtest.ModelKernel{}, store: coordtest.NewLeader(h)}
		f.Coordinator = New(Config{Node: "a", Timing: timing}, f.store, slowKernel{f.kernel}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
		f.thisNode = f.Coordinator.node
		defer f.begin(t)()
		seen := 0
		var due uint64
		for began := time.Now(); time.Since(began) < 2*time.Second; {
			next := min(f.Applied()+1, f.store.State().Index) // the renewal itself may have the map that it found under way
			if r := f.Renewal(); r.Writing > 0 {
				due = max(due, next)
				seen++
			} else if r.Applied < due {
				t.Errorf("after %v: nothing is written, and map %d is missing", time.Since(began), due)
			}
		}
		assert.NotZero(t, seen, "no map was written meanwhile")
	})
}
