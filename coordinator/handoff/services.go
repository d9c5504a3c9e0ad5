package handoff

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/handoff/successor"
	"earshot/internal/oplog"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// shared is what all parts use.
type shared struct {
	Config
	interfaces    atomic.Pointer[map[string]string] // see ownInterfaces
	macs          atomic.Pointer[nodeMACs]
	alone         atomic.Pointer[nodeMACs]            // see UseOwnMAC
	entry         atomic.Pointer[map[netip.Addr]bool] // the addresses that this node announces as their entry
	vipInterfaces vipInterfaces
	guard         guard
	fence         fence
	published     atomic.Pointer[openBuckets] // applier.opened, for other goroutines; nil before the first map
	repeats       oplog.Repeats
	announcing    sync.Mutex  // held while all addresses are announced
	announceWaits atomic.Bool // a further announcement waits for that
}

func newShared(c Config, wakeQueue chan struct{}) *shared {
	if c.Successor == nil {
		c.Successor = successor.New(successor.Config{})
	}
	if c.Work == nil {
		c.Work = func() {}
	}
	if c.View == nil {
		c.View = NewView(appliedLog{c.Store})
	}
	s := &shared{
		Config:        c,
		vipInterfaces: vipInterfaces{initial: interfacesByAddress(c.Initial)},
		guard:         guard{changed: newSignal(), held: newSignal(), queue: wakeQueue},
	}
	s.setInterfaces(c.Services)
	return s
}

// openBuckets is what the kernel does, for other goroutines.
func (s *shared) openBuckets() openBuckets {
	if o := s.published.Load(); o != nil {
		return *o
	}
	return openBuckets{}
}

// served is the state whose services are in the kernel, or are about to be.
func (s *shared) served() *cluster.State { return s.View.State() }

// ownInterfaces are this node's own interfaces by service, as its config file names them. The map
// is never written to.
func (s *shared) ownInterfaces() map[string]string {
	if named := s.interfaces.Load(); named != nil {
		return *named
	}
	return nil
}

// setInterfaces takes the interfaces from the config file. A service that the file has dropped keeps its interface,
// because the cluster may still have the service.
func (s *shared) setInterfaces(services []cluster.Definition) {
	next := maps.Clone(s.ownInterfaces())
	if next == nil {
		next = map[string]string{}
	}
	for _, d := range services {
		next[d.Name] = d.Interface
	}
	s.interfaces.Store(&next)
	s.vipInterfaces.reloaded.Store(true)
}

// byMap is what the map alone makes of this node's part, whatever its kernel does.
func (s *shared) byMap(st *cluster.State) spec.Ruleset {
	k := localFacts{interfaces: s.ownInterfaces(), foundInterfaces: s.vipInterfaces.known(), macs: s.ownMACs(), alone: s.aloneMACs()}
	if entry := s.entry.Load(); entry != nil {
		k.entry = *entry
	}
	return desired(st, s.Node, k)
}

// newAddress reports whether a ruleset puts an address on this node, or moves it to another
// interface or MAC address.
func newAddress(before, now spec.Ruleset) bool {
	return slices.ContainsFunc(now.Services, func(s spec.Service) bool {
		return !slices.ContainsFunc(before.Services, func(b spec.Service) bool {
			return b.Address == s.Address && b.Interface == s.Interface && bytes.Equal(b.MAC, s.MAC)
		})
	})
}

// announce sends gratuitous ARP for all virtual IPs, in the background.
func (s *shared) announce() {
	if s.Kernel == nil || s.announceWaits.Swap(true) { // the one that waits will do
		return
	}
	go func() {
		s.announcing.Lock()
		defer s.announcing.Unlock()
		s.announceWaits.Store(false)
		s.announceSome(func(spec.Service) bool { return true })
	}()
}

func (s *shared) announceSome(wanted func(spec.Service) bool) {
	services := slices.DeleteFunc(s.byMap(s.served()).Services, func(v spec.Service) bool {
		return !wanted(v) || s.Readiness.Unreachable(v.Name)
	})
	if len(services) == 0 {
		return
	}
	if err := s.Kernel.Announce(services); err != nil {
		s.repeats.Warn(s.Log, "cannot send gratuitous ARP or unsolicited NA", "error", err)
	}
}

// announceAgain announces if this node has a lease. Its link may have been down, its interface may have another MAC
// address, or another host may have replied to ARP for the address.
func (s *shared) announceAgain() {
	if s.Lease.Left(time.Now()) > 0 {
		s.announce()
	}
}
