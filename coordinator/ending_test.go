package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/raftstore/cluster"
)

// The kernel of a node whose drain is over closes the bucket before the
// cluster hears of the end, and a barrier lies between the two.
func TestADrainIsClosedBeforeItsEndIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := startTwoWithChecks(t, cluster.OnFailDrain)
		defer f.stop()
		f.setFlows(1)
		require.NoError(t, f.client.Execute(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true}}))
		time.Sleep(time.Second)
		require.False(t, f.kernel.Service("web").Draining.Empty(), "nothing drains")
		require.NoError(t, f.client.Execute(t.Context(), cluster.Command{SetOut: &cluster.SetOut{Node: "a", Out: true, Cut: true}}))
		closed := time.Time{}
		for range 1000 {
			time.Sleep(time.Millisecond)
			if closed.IsZero() && f.kernel.Service("web").Draining.Empty() {
				closed = time.Now()
			}
			if len(f.slot(0).FormerOwners) == 0 {
				break
			}
		}
		require.Empty(t, f.slot(0).FormerOwners, "the drain has not ended: %+v", f.slot(0))
		if waited := time.Since(closed); closed.IsZero() || waited < coordtest.BarrierTime-time.Millisecond { // it is looked every millisecond
			t.Errorf("the end is told %v after the kernel closed the bucket, and a barrier takes %v", waited, coordtest.BarrierTime)
		}
	})
}
