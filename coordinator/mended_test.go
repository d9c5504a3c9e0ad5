package coordinator

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// startAlone starts a node alone in its cluster, with a lease.
func startAlone(t *testing.T) *coordinatorFixture {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 16)
	f := startCoordinator(t, h)
	time.Sleep(time.Second)
	f.kernel.Mu.Lock()
	defer f.kernel.Mu.Unlock()
	f.kernel.Announced = nil
	return f
}

// drifts has others change something, and returns what was announced then.
func (f *coordinatorFixture) drifts(harm func(*coordtest.ModelKernel)) int {
	f.kernel.Mu.Lock()
	harm(f.kernel)
	f.kernel.Mu.Unlock()
	f.kernel.Drift()
	time.Sleep(100 * time.Millisecond)
	f.kernel.Mu.Lock()
	defer f.kernel.Mu.Unlock()
	told := len(f.kernel.Announced)
	f.kernel.Announced = nil
	return told
}

// What others changed may have told the segment something else: the address
// is announced again, but not by a node that is to be silent (I4), nor on an
// interface that nobody hears.
func TestAddressIsAnnouncedAfterKernelRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startAlone(t)
		defer f.stop()
		if told := f.drifts(func(*coordtest.ModelKernel) {}); told != 1 {
			t.Errorf("announced %d times after a repair", told)
		}
		if told := f.drifts(func(k *coordtest.ModelKernel) { k.NoCarrier = true }); told != 0 {
			t.Errorf("announced %d times without carrier", told)
		}
		if told := f.drifts(func(k *coordtest.ModelKernel) { k.NoCarrier = false }); told != 1 {
			t.Errorf("announced %d times with carrier again", told)
		}
		f.store.Change(func() { f.store.Lead = cluster.Leadership{Term: coordtest.Term + 1} })
		time.Sleep(time.Second)
		if told := f.drifts(func(*coordtest.ModelKernel) {}); told != 0 {
			t.Errorf("announced %d times without a lease", told)
		}
	})
}

// A service that comes when the node has a lease already is announced, once.
func TestANewAddressIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		f := startCoordinator(t, h)
		defer f.stop()
		time.Sleep(time.Second)
		announced := func() int {
			f.kernel.Mu.Lock()
			defer f.kernel.Mu.Unlock()
			return len(f.kernel.Announced)
		}
		if n := announced(); n != 0 {
			t.Fatalf("announced %d addresses of no service", n)
		}
		f.store.Change(func() { h.Define("web", 16) })
		time.Sleep(time.Second)
		if n := announced(); n != 1 {
			t.Errorf("announced %d times", n)
		}
	})
}

func TestAddressConflictsAreWarnedOf(t *testing.T) {
	warnsOf(t, "a: the host with MAC 02:00:00:00:00:07 on eth1 has 192.168.56.20", func(k *coordtest.ModelKernel) {
		k.Conflicts = []spec.Conflict{{
			Address: netip.MustParseAddr("192.168.56.20"), Interface: "eth1", MAC: net.HardwareAddr{2, 0, 0, 0, 0, 7},
		}}
	})
}

func TestLeaseByTransactionsIsWarnedOf(t *testing.T) {
	warnsOf(t, "a: loading a large firewall on this node may cause a failover: lo is down", func(k *coordtest.ModelKernel) {
		k.LeaseTrouble = errors.New("lo is down")
	})
}

// warnsOf changes the kernel, and expects a new warning in the status.
func warnsOf(t *testing.T, want string, change func(*coordtest.ModelKernel)) {
	synctest.Test(t, func(t *testing.T) {
		f := startAlone(t)
		defer f.stop()
		warnings := func() string { return strings.Join(f.server.Reporter.Status(t.Context()).Warnings, "\n") }
		if got := warnings(); strings.Contains(got, want) {
			t.Fatalf("warnings without a cause: %v", got)
		}
		f.drifts(change)
		time.Sleep(time.Second) // it goes to the leader with a renewal
		if got := warnings(); !strings.Contains(got, want) {
			t.Errorf("warnings %q lack %q", got, want)
		}
	})
}
