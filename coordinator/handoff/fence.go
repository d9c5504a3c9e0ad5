package handoff

import (
	"slices"
	"sync"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// fence closes the services with `quorum_loss: fence` while the node's lease rests on promises (Q7). Only the kernel
// sees that: all other parts go by the ruleset without the fence.
type fence struct {
	mu          sync.Mutex
	on, applied bool
}

// Fence closes or reopens the services that need a quorum, and reports whether the kernel has done so. It implements
// promise.Kernel.
func (n *Node) Fence(on bool) (done bool) {
	needed := false
	for _, v := range n.shared.Store.State().Services {
		needed = needed || on && v.NeedsQuorum()
	}
	f := &n.shared.fence
	f.mu.Lock()
	defer f.mu.Unlock()
	if needed != f.on {
		protocol.Signal(n.shared.guard.changed)
		n.roles.Wake()
	}
	f.on, f.applied = needed, f.applied && needed
	return f.applied == needed
}

// closes reports whether the service has lost its lease, although the node has one.
func (f *fence) closes(v cluster.Service) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.on && v.NeedsQuorum()
}

// over returns the ruleset for the kernel. Call done when the kernel has it.
func (f *fence) over(st *cluster.State, rs spec.Ruleset) (_ spec.Ruleset, done func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	on := f.on
	rs.Services = slices.Clone(rs.Services)
	for i, s := range rs.Services {
		if on && st.Services[s.Name].NeedsQuorum() {
			rs.Services[i] = unleased(s)
		}
	}
	return rs, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.applied = on && f.on
	}
}

// unleased is a service that serves as without a lease: with a grace its TCP connections, and otherwise nothing.
func unleased(s spec.Service) spec.Service {
	var none, kept hashmode.Set
	if s.Grace {
		kept = s.Concerned()
	}
	s.TakenOver, s.TakingOver, s.Own, s.Spared, s.Draining, s.Fenced = none, none, none, none, kept, kept
	return s
}
