package handoff

import (
	"context"
	"slices"
	"sync"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// removals resets the clients of virtual IPs that were removed (K10). A reset needs its address, so the kernel keeps
// the address for a moment, as on an active node that has closed: it replies to nothing, not even to ARP. All other
// parts go by the ruleset without that address.
type removals struct {
	*shared
	drains *drainer
	wake   chan struct{}

	mu     sync.Mutex
	closed []spec.Service // one for each such address
}

// over returns the ruleset for the kernel. Call done when the kernel has it.
func (r *removals) over(st *cluster.State, before, rs spec.Ruleset) (_ spec.Ruleset, done func()) {
	var added []spec.Service
	for _, s := range before.Services {
		_, defined := st.Services[s.Name]
		// The state of a claim may have commands that are never committed.
		if defined || before.Claim || rs.Claim || s.Absent {
			continue
		}
		mac, err := r.Kernel.NodeMAC(s.Interface)
		canSend := err == nil && mac != spec.NodeMAC{}
		if canSend && !clashes(s, rs.Services) && !clashes(s, added) {
			added = append(added, closedAddress(s, mac))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = slices.DeleteFunc(r.closed, func(s spec.Service) bool { return clashes(s, rs.Services) })
	rs.Services = slices.Concat(rs.Services, r.closed, added)
	return rs, func() { r.begin(added) }
}

func clashes(s spec.Service, others []spec.Service) bool {
	return slices.ContainsFunc(others, func(o spec.Service) bool { return o.Name == s.Name || o.Address == s.Address })
}

func closedAddress(s spec.Service, self spec.NodeMAC) spec.Service {
	return spec.Service{
		Name: s.Name, Address: s.Address, Interface: s.Interface, MAC: s.MAC, Hash: s.Hash, Ports: s.Ports,
		Single: true, Relay: spec.Relay{Self: self, Unicast: true},
	}
}

// begin starts the resets.
func (r *removals) begin(added []spec.Service) {
	if len(added) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = append(r.closed, added...)
	protocol.Signal(r.wake)
}

// run works until ctx ends. Many resets take seconds, for which no map may wait.
func (r *removals) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		}
		_ = r.Kernel.Barrier() // without it, only a connection of the last moment is missed
		for s, some := r.next(); some; s, some = r.next() {
			r.drains.resetIn([]spec.Service{s}, bucketSets{s.Name: hashmode.Set{}})
			r.tickle(ctx, s)
			r.release(s)
		}
	}
}

// tickle reaches the clients that conntrack has lost (K11). It sends twice, because a tickle may be lost, and pauses,
// because Linux ignores a tickle that follows another within half a second.
func (r *removals) tickle(ctx context.Context, s spec.Service) {
	services, all := []spec.Service{s}, bucketSets{s.Name: everyBucket(s)}
	found := r.tickleUntracked(ctx, services, all)
	if found {
		protocol.Pause(ctx, untrackedAgain)
		r.tickleUntracked(ctx, services, all)
	}
}

func (r *removals) next() (spec.Service, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.closed) == 0 {
		return spec.Service{}, false
	}
	return r.closed[0], true
}

// release has the applier remove the address.
func (r *removals) release(s spec.Service) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = slices.DeleteFunc(r.closed, func(o spec.Service) bool { return o.Address == s.Address })
	protocol.Signal(r.guard.changed)
}
