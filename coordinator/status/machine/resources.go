package machine

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/grid"
	"earshot/nft/spec"
	"earshot/raftstore"
)

// Resources watches what the agent needs of its machine: room on the log's disk and in the kernel's table of
// flows, and its own address. A renewal must not wait for a disk or for a long table, so it reads what was
// found last.
type Resources struct {
	DataDir string
	Table   flowTable     // nil on a witness
	Listen  func() string // the node's address for the others
	// KeyFile says what is wrong with the agent's key file, and what to do. Nil: it has none.
	KeyFile func() error
	// Keepalived lists the cluster's virtual IPs that a keepalived on this machine has in its config. It may be nil.
	Keepalived func() []netip.Addr
	found      atomic.Pointer[[]warning.Warning]
	use        atomic.Pointer[spec.ConntrackUse] // at the last look
}

// flowTable is the kernel's table of flows.
type flowTable interface {
	Conntrack() (spec.ConntrackUse, error)
	GrowConntrack(entries int) error
}

// resourcesInterval is the time between two looks.
const resourcesInterval = 5 * time.Second

// Run looks until ctx ends.
func (r *Resources) Run(ctx context.Context) error {
	for {
		r.Look()
		if !protocol.Pause(ctx, grid.Near(resourcesInterval)) {
			return nil
		}
	}
}

// Look examines the machine at once.
func (r *Resources) Look() {
	found := lostAddress(r.Listen())
	if free, size, err := raftstore.DiskSpace(r.DataDir); err == nil && free < min(enoughSpace, size/10) {
		found = append(found, warning.DiskLow.New("the file system of %s has only %d MiB left: make room, because a full disk can block failovers", r.DataDir, free>>20))
	}
	if r.Table != nil {
		if use, err := r.grownTable(); err == nil {
			before := r.use.Swap(&use)
			found = append(found, conntrackWarnings(before, use)...)
		}
	}
	if r.KeyFile != nil {
		if err := r.KeyFile(); err != nil {
			found = append(found, warning.KeyFileStale.New("%v", err))
		}
	}
	if r.Keepalived != nil {
		found = append(found, keepalivedWarnings(r.Keepalived())...)
	}
	r.found.Store(&found)
}

// grownTable gives the table of flows its size, and returns its use. Each look does, because `sysctl --system` may lower
// it at any time.
func (r *Resources) grownTable() (spec.ConntrackUse, error) {
	use, err := r.Table.Conntrack()
	size := spec.ConntrackSize(runtime.NumCPU())
	if err != nil || !use.Below(size) || r.Table.GrowConntrack(size) != nil {
		return use, err
	}
	return r.Table.Conntrack()
}

// Note names the command for a table of flows that has stayed too small, as in a container, or is "". That is no warning
// until the table fills: most sites never get there, and the owner of a container may have no say on its host.
func (r *Resources) Note() string {
	if use := r.use.Load(); use != nil {
		if f, is := use.TooSmall(); is {
			return f.What + ": " + f.Fix
		}
	}
	return ""
}

// conntrackWarnings say what a full table has done since the look before. It harms clients only if the kernel finds
// nothing to evict.
func conntrackWarnings(before *spec.ConntrackUse, use spec.ConntrackUse) []warning.Warning {
	if !use.NearlyFull() {
		return nil
	}
	if before == nil {
		before = &use
	}
	size := fmt.Sprintf("conntrack has %d of %d entries", use.Count, use.Max)
	room := fmt.Sprintf("`sysctl -w net.netfilter.nf_conntrack_max=%d` makes room", 2*uint64(use.Max))
	switch dropped, evicted := use.Dropped-before.Dropped, use.Evicted-before.Evicted; {
	case dropped > 0:
		return []warning.Warning{warning.ConntrackFull.New("%s, and has just dropped %d packets: %s", size, dropped, room)}
	case evicted > 0:
		return []warning.Warning{warning.ConntrackEvicts.New("%s, but no client has been dropped yet: %s, and so does `udp_timeout` for DNS", size, room)}
	}
	return []warning.Warning{warning.ConntrackFull.New("%s, and may soon drop new connections: %s", size, room)}
}

// lostAddress says that the machine has given up the address at which the agent listens.
func lostAddress(listen string) []warning.Warning {
	at, err := netip.ParseAddrPort(listen)
	if err != nil {
		return nil
	}
	own, err := net.InterfaceAddrs()
	if err != nil || slices.ContainsFunc(own, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr().Unmap() == at.Addr().Unmap()
	}) {
		return nil
	}
	return []warning.Warning{warning.ListenLost.New("its address %s is gone, so other nodes cannot reach it: check its link. If the machine has a new address, restart the agent", at.Addr())}
}

// enoughSpace is what a large file system must have left. It is enough to warn in time.
const enoughSpace = 64 << 20

// Warnings are the findings of the last look.
func (r *Resources) Warnings() []warning.Warning {
	if found := r.found.Load(); found != nil {
		return *found
	}
	return nil
}
