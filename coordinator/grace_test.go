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
		s := runWith(t, h, kernel, nil)
		defer s.stop()
		time.Sleep(5 * time.Second)
		s.kernel.Mu.Lock()
		defer s.kernel.Mu.Unlock()
		if newest := s.store.State().Index; s.kernel.Index > newest || !s.kernel.LeaseEnd.After(time.Now()) {
			t.Fatalf("the kernel holds map %d until %v, want %d or an older one, and a lease", s.kernel.Index, s.kernel.LeaseEnd, newest)
		}
	})
}
