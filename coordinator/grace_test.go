package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// A dead node of an older version keeps leases out of the state for ever.
func TestADeadNodeThatKeepsLeasesFromBeingKnownIsNamed(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	const lease = 300 * time.Millisecond
	problems := func() []string { return warning.Texts(leaseProblems(h.State, "a", lease)) }
	if got := problems(); len(got) > 0 {
		t.Fatalf("older ones that live are being upgraded: %q", got)
	}
	h.Die("c")
	if got := problems(); len(got) != 1 || !strings.Contains(got[0], "`earshot forget c`") {
		t.Fatalf("with a dead one: %q", got)
	}
	h.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{Node: "a", ServerID: "id-a", Weight: 1, Lease: lease}})
	if got := problems(); len(got) > 0 {
		t.Fatalf("the state has it: %q", got)
	}
}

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
