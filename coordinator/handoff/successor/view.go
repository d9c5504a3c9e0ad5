package successor

import (
	"net/netip"
	"slices"

	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A kernelView is a ruleset that the kernel has, with the state that it was made from. It never changes.
type kernelView struct {
	state    *cluster.State
	services map[string]spec.Service // whose packets are kept
	claim    bool
	guarded  bool
}

func newView(st *cluster.State, rs spec.Ruleset, guarded bool) *kernelView {
	v := &kernelView{state: st, services: map[string]spec.Service{}, claim: rs.Claim, guarded: guarded}
	for _, s := range rs.Services {
		if rs.Keeps(s) {
			v.services[s.Name] = s
		}
	}
	return v
}

// A layout says which clients a service's bucket numbers stand for.
type layout struct {
	service  string
	address  netip.Addr
	hash     hashmode.Spec
	remapped uint64
}

func layoutOf(v cluster.Service) layout {
	return layout{v.Name, v.Address.Addr(), v.Spec(), v.Remapped}
}

// A tenure is the time of one node between two of its deaths or returns.
type tenure struct {
	node    string
	changed uint64
}

// ownerOf is the node that accepts a bucket's new flows.
func (v *kernelView) ownerOf(self, service string, b hashmode.Bucket) tenure {
	name := self
	if !v.services[service].Own.Has(b) {
		name = v.state.Services[service].Map.At(b).Owner
	}
	return tenure{name, v.state.Nodes[name].Changed}
}

// othersDrain reports whether a bucket has another former owner than this node. A former owner serves until it has
// released the bucket.
func (v *kernelView) othersDrain(self, service string, b hashmode.Bucket) bool {
	return slices.ContainsFunc(v.state.Services[service].Map.At(b).FormerOwners, func(former string) bool { return former != self })
}

// ended reports whether the log has the death of another node, or this node claims its buckets.
func (v *kernelView) ended(l tenure) bool {
	n, known := v.state.Nodes[l.node]
	return v.claim || !known || n.Failed || n.Changed != l.changed
}

// gains reports whether the node resets unknown connections in buckets in which it did not in another view.
func (v *kernelView) gains(before *kernelView) bool {
	for name, s := range v.services {
		if b := before.services[name]; !s.Own.Minus(s.Spared).Within(b.Own.Minus(b.Spared)) {
			return true
		}
	}
	return false
}

func (v *kernelView) interfaces() map[netip.Addr]string {
	all := map[netip.Addr]string{}
	for _, s := range v.services {
		all[s.Address] = s.Interface
	}
	return all
}
