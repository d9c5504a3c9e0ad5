package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
)

// The kernel holds the map of a cluster that is no more, as when all data
// directories were emptied within a restart. The new one's leases are not for it.
func TestNoLeaseForTheMapOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		h.Define("web", 4)
		h.Replan()
		kernel := &coordtest.ModelKernel{}
		kernel.Index, kernel.HasIndex, kernel.LeaseEnd = h.State.Index+5000, true, time.Now().Add(time.Second)
		f := startWithChecks(t, h, kernel, nil)
		defer f.stop()
		time.Sleep(5 * time.Second)
		f.kernel.Mu.Lock()
		defer f.kernel.Mu.Unlock()
		if newest := f.store.State().Index; f.kernel.Index > newest || !f.kernel.LeaseEnd.After(time.Now()) {
			t.Fatalf("the kernel holds map %d until %v, want %d or an older one, and a lease", f.kernel.Index, f.kernel.LeaseEnd, newest)
		}
	})
}
