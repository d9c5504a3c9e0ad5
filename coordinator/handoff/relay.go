package handoff

import (
	"maps"
	"net/netip"
	"slices"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// relayOf says how the node relays the frames of a service that is or was unicast. self is the MAC of its
// interface as the kernel has it now, which the state learns a moment later; zero if it was not read.
func relayOf(st *cluster.State, v cluster.Service, node string, self spec.NodeMAC) spec.Relay {
	if !v.Relay.On() {
		return spec.Relay{}
	}
	// A node without the address has no rules for it, and might route a copy back.
	holds := func(name string) bool {
		return v.Allows(name) || v.Map.Any(func(slot cluster.Slot) bool { return slot.Names(name) })
	}
	macs := map[string]spec.NodeMAC{}
	for name, n := range st.Nodes {
		if mac, err := spec.ParseNodeMAC(n.MAC(v.Address.Addr())); err == nil && !n.Witness && holds(name) {
			macs[name] = mac
		}
	}
	if self != (spec.NodeMAC{}) {
		macs[node] = self
	}
	r := spec.Relay{Self: macs[node], Unicast: v.Relay.Unicast || v.OneActive()}
	if !r.On() {
		return spec.Relay{}
	}
	r.Peers = slices.Compact(slices.SortedFunc(maps.Values(macs), spec.NodeMAC.Compare))
	r.Peers = slices.DeleteFunc(r.Peers, func(mac spec.NodeMAC) bool { return mac == r.Self })
	if r.Unicast && !v.OneActive() && relaysByMap(st.Nodes[node]) {
		r.Sole = soleBuckets(st, v.Map, macs)
	}
	return r
}

// relaysByMap reports whether a node sends frames to single owners, so that moves wait for it (U4).
// The others copy each frame to all nodes (U3).
func relaysByMap(n cluster.Node) bool { return !n.Failed && !n.Witness && !n.Restarting() }

// soleBuckets are the buckets that concern their owner alone, by its MAC (U1).
func soleBuckets(st *cluster.State, m cluster.Map, macs map[string]spec.NodeMAC) map[spec.NodeMAC]hashmode.Set {
	all := map[spec.NodeMAC]hashmode.Set{}
	for run := range m.Runs() {
		if mac, known := macs[run.Owner]; known && !st.Nodes[run.Owner].Failed && len(run.FormerOwners)+len(run.Fenced) == 0 {
			sole := all[mac]
			sole.AddRange(run.First, run.Last)
			all[mac] = sole
		}
	}
	return all
}

// newOwnerReady returns a test for the slots of a service: whether the new owner gets and keeps all packets that this
// node would drop. The new owner needs the map for that, and so does each node that relays (U4).
func newOwnerReady(st *cluster.State, v cluster.Service, node string, known protocol.ProgressOfAll) func(cluster.Slot) bool {
	if !v.Relay.On() {
		return known.Ready
	}
	least := st.Index
	for name, n := range st.Nodes {
		if name != node && relaysByMap(n) {
			least = min(least, known[name].Applied)
		}
	}
	if !v.RelaysByMap(least) {
		return known.Ready
	}
	return func(slot cluster.Slot) bool { return known.Ready(slot) && least >= slot.MovedAt }
}

// nodeMACs are the MACs of this node's interfaces, by relayed address. The map is never written to.
type nodeMACs map[netip.Addr]spec.NodeMAC

func (s *shared) ownMACs() nodeMACs {
	if macs := s.macs.Load(); macs != nil {
		return *macs
	}
	return nil
}

// readMACs reads this node's MACs from the kernel, and reports a change to the leader. A missing interface has no MAC:
// the kernel reports that fault when it gets the rules.
func (s *shared) readMACs(st *cluster.State) nodeMACs {
	s.readAloneMACs(st)
	var relayed []netip.Addr
	for _, v := range st.Services {
		if v.Relay.On() {
			relayed = append(relayed, v.Address.Addr())
		}
	}
	macs := s.macsOf(st, relayed)
	maps.DeleteFunc(macs, func(address netip.Addr, _ spec.NodeMAC) bool { return !macs.has(address) })
	if !maps.Equal(macs, s.ownMACs()) {
		s.macs.Store(&macs)
		s.Lease.RenewNow()
	}
	return macs
}

// macsOf reads the MAC of each address's interface. A missing interface has the zero MAC.
func (s *shared) macsOf(st *cluster.State, addresses []netip.Addr) nodeMACs {
	macs, read := nodeMACs{}, map[string]spec.NodeMAC{}
	if len(addresses) == 0 {
		return macs
	}
	interfaces := interfacesOf(st, s.ownInterfaces(), s.vipInterfaces.known())
	for _, address := range addresses {
		ifname := interfaces[address]
		if _, done := read[ifname]; !done {
			read[ifname], _ = s.Kernel.NodeMAC(ifname)
		}
		macs[address] = read[ifname]
	}
	return macs
}

// NewMACs are the MACs of this node that the cluster's state lacks, by address.
func (n *Node) NewMACs() map[string]string {
	own := n.shared.ownMACs()
	if len(own) == 0 {
		return nil
	}
	texts := map[string]string{}
	for address, mac := range own {
		texts[address.String()] = mac.String()
	}
	return n.shared.Store.State().NewMACs(n.shared.Node, texts)
}
