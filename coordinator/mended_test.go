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

// lone is a node alone in its cluster, with a lease.
func lone(t *testing.T) *single {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 16)
	s := run(t, h)
	time.Sleep(time.Second)
	s.kernel.Mu.Lock()
	defer s.kernel.Mu.Unlock()
	s.kernel.Announced = nil
	return s
}

// drifts has others change something, and returns what was announced then.
func (s *single) drifts(harm func(*coordtest.ModelKernel)) int {
	s.kernel.Mu.Lock()
	harm(s.kernel)
	s.kernel.Mu.Unlock()
	s.kernel.Drift()
	time.Sleep(100 * time.Millisecond)
	s.kernel.Mu.Lock()
	defer s.kernel.Mu.Unlock()
	told := len(s.kernel.Announced)
	s.kernel.Announced = nil
	return told
}

// What others changed may have told the segment something else: the address
// is announced again, but not by a node that is to be silent (I4), nor on an
// interface that nobody hears.
func TestMendedIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := lone(t)
		defer s.stop()
		if told := s.drifts(func(*coordtest.ModelKernel) {}); told != 1 {
			t.Errorf("announced %d times after a repair", told)
		}
		if told := s.drifts(func(k *coordtest.ModelKernel) { k.NoCarrier = true }); told != 0 {
			t.Errorf("announced %d times without carrier", told)
		}
		if told := s.drifts(func(k *coordtest.ModelKernel) { k.NoCarrier = false }); told != 1 {
			t.Errorf("announced %d times with carrier again", told)
		}
		s.store.Change(func() { s.store.Lead = cluster.Leadership{Term: coordtest.Term + 1} })
		time.Sleep(time.Second)
		if told := s.drifts(func(*coordtest.ModelKernel) {}); told != 0 {
			t.Errorf("announced %d times without a lease", told)
		}
	})
}

// A service that comes when the node has a lease already is announced, once.
func TestANewAddressIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := coordtest.NewHistory(t)
		h.Join("a", 1)
		s := run(t, h)
		defer s.stop()
		time.Sleep(time.Second)
		announced := func() int {
			s.kernel.Mu.Lock()
			defer s.kernel.Mu.Unlock()
			return len(s.kernel.Announced)
		}
		if n := announced(); n != 0 {
			t.Fatalf("announced %d addresses of no service", n)
		}
		s.store.Change(func() { h.Define("web", 16) })
		time.Sleep(time.Second)
		if n := announced(); n != 1 {
			t.Errorf("announced %d times", n)
		}
	})
}

func TestStrangersAreWarnedOf(t *testing.T) {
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
		s := lone(t)
		defer s.stop()
		warnings := func() string { return strings.Join(s.server.Reporter.Status(t.Context()).Warnings, "\n") }
		if got := warnings(); strings.Contains(got, want) {
			t.Fatalf("warnings without a cause: %v", got)
		}
		s.drifts(change)
		time.Sleep(time.Second) // it goes to the leader with a renewal
		if got := warnings(); !strings.Contains(got, want) {
			t.Errorf("warnings %q lack %q", got, want)
		}
	})
}
