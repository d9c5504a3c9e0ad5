package handoff

import (
	"net/netip"
	"slices"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// localFacts are what a node decides by, beside the replicated state.
type localFacts struct {
	progress protocol.ProgressOfAll
	opened   openBuckets // what this node's kernel does now
	// fresh are buckets that were released to this node less than a lease ago.
	fresh bucketSets
	// busy are buckets that the node has given away, and whose queued packets it has to decide
	// about: the new owner did not get them.
	busy bucketSets
	// interfaces has the interfaces that this node's own config names, by service.
	interfaces map[string]string
	// macs are this node's MACs, and entry has the virtual IPs whose entry it is (U5).
	macs  nodeMACs
	entry map[netip.Addr]bool
	// alone has this node's MAC for the virtual IPs that it serves alone (N9).
	alone nodeMACs
	// foundInterfaces are the interfaces that the node has found for the virtual IPs.
	foundInterfaces map[netip.Addr]string
	// everyAddress also lists the virtual IPs that only other nodes have.
	everyAddress bool
}

// desired is what the node's kernel must have under the state. It is a pure function, so a repair
// is the same as a change.
func desired(st *cluster.State, node string, k localFacts) spec.Ruleset {
	rs := spec.Ruleset{Index: st.Index, QueuePackets: st.QueuesPackets()}
	self, interfaces := st.Nodes[node], interfacesOf(st, k.interfaces, k.foundInterfaces)
	shares := map[string]Share{}
	for name, v := range st.Services {
		shares[name] = shareOf(v.Map, node, k.progress)
	}
	early := k.unreleasable(st, self, shares)
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		share := k.keep(v, self, shares[name], early)
		if self.Failed {
			// A dead node opens nothing, even under a lease: the new owners of its buckets do not wait for its release
			// (P14). It returns with this map or a newer map (P3).
			share = Share{}
		}
		if v.OneActive() {
			share = soleShare(st, v, node, share)
		}
		// The same frame reaches all nodes, but not at the same time. So in a fresh bucket the former owner may have
		// accepted a packet that arrives here only now (P24).
		var fresh hashmode.Set
		if !k.fresh[name].Empty() {
			fresh = share[TakenOver].Intersect(k.fresh[name])
		}
		s := KernelService(v.Definition, v.Spec())
		s.Interface, s.Main = interfaces[v.Address.Addr()], v.Main
		s.Own, s.Draining = share[Own], share[Draining]
		s = withGrace(s, v, self)
		s.TakenOver = share[TakenOver].Minus(fresh)
		s.TakingOver = hashmode.UnionOf(share[TakingOver], fresh)
		s.Relay = relayOf(st, v, node, k.macs[s.Address])
		s.Relay.Entry = s.Relay.Unicast && k.entry[s.Address]
		if !s.Relay.Unicast && !s.Single {
			s.OwnMAC = k.alone[s.Address]
		}
		// When one node passes its check again, the state stops refusing clients. A node that still fails goes on
		// refusing until its buckets have left.
		s.Refuse = s.MayRefuse && (st.RejectsFlows(name) || k.opened.refuses[name] && !st.Eligible(name)[node])
		if to := st.RedirectTarget(node, name); to != "" {
			s.RedirectTo = st.Nodes[to].Address()
		}
		rs.Services = append(rs.Services, s)
	}
	if !k.everyAddress {
		rs.Services = onlyHeld(st, node, rs.Services)
	}
	return rs
}

// withGrace adds the buckets in which fenced nodes keep their TCP connections (G1).
func withGrace(s spec.Service, v cluster.Service, self cluster.Node) spec.Service {
	fenced := v.Map.Where(v.Map.Buckets(), func(slot cluster.Slot) bool {
		return slices.Contains(slot.Fenced, self.Name) || self.Failed && slot.Owner == self.Name
	})
	if !s.Grace { // the grace was removed a moment ago
		s.Draining = s.Draining.Minus(fenced)
		return s
	}
	s.Draining, s.Fenced = s.Draining.Union(fenced), fenced
	// A bucket stays own until its next owner has the map, and that may be the fenced node.
	s.Spared = v.Map.Where(s.Own, func(slot cluster.Slot) bool { return len(slot.Fenced) > 0 || slot.Owner != self.Name })
	return s
}

// onlyHeld leaves out the virtual IPs that no service gives to the node, once their buckets have drained. An address
// has all its services or none: a missing service's ports would be hashed like unnamed ports (P22), and two nodes could
// serve them.
func onlyHeld(st *cluster.State, node string, services []spec.Service) []spec.Service {
	if !slices.ContainsFunc(services, func(s spec.Service) bool { return !st.Services[s.Name].Allows(node) }) {
		return services
	}
	held := map[netip.Addr]bool{}
	for _, s := range services {
		held[s.Address] = held[s.Address] || st.Services[s.Name].Allows(node) || !s.Concerned().Empty() ||
			s.Single && hasRole(st.Services[s.Name].Map.At(0), node)
	}
	return slices.DeleteFunc(services, func(s spec.Service) bool { return !held[s.Address] })
}

// KernelService converts a definition into the kernel's form, without any bucket.
func KernelService(d cluster.Definition, hash hashmode.Spec) spec.Service {
	s := spec.Service{
		Name: d.Name, Address: d.Address.Addr(), Interface: d.Interface, MAC: d.HardwareAddr(), Hash: hash,
		MayRefuse: d.Fallback == cluster.FallbackRefuse && !d.OneActive(), CountNew: d.Balance == cluster.BalanceLoad,
		Relay:  spec.Relay{Unicast: d.MACMode == cluster.MACModeUnicast},
		Single: d.OneActive(), RepeatUDP: d.UDPRepeat, UDPTimeout: d.UDPTimeout, Grace: d.FlowGrace() > 0,
		MayRedirect: d.LocalClients == cluster.LocalClientsRedirect, ClosesOthers: d.OtherPorts == cluster.OtherPortsClosed,
	}
	for _, text := range d.Ports {
		if p, err := spec.ParsePort(text); err == nil { // they were checked before they got here
			s.Ports = append(s.Ports, p)
		}
	}
	return s
}

// gaveAway are the buckets that the node has given away, and may go on serving. Its kernel must have had a lease, and
// the node must not have died since: after a death, the new owner waits for no release.
func (k localFacts) gaveAway(self cluster.Node, share Share) hashmode.Set {
	if !k.opened.hadLease || k.opened.index < self.Changed {
		return hashmode.Set{}
	}
	return share[Draining]
}

// unreleasable are the handoffs that this node cannot release yet, because of at least one bucket: the new owner lacks
// the map, or packets are queued here that the new owner did not get. Or another former owner lacks the map, whose
// release the new owner awaits, too. A handoff is released as a whole, so the node goes on with all its buckets.
func (k localFacts) unreleasable(st *cluster.State, self cluster.Node, shares map[string]Share) map[protocol.Handoff]bool {
	all := map[protocol.Handoff]bool{}
	var held map[protocol.Handoff]bool
	for name, v := range st.Services {
		given := k.gaveAway(self, shares[name])
		if given.Empty() {
			continue
		}
		if held == nil {
			held = heldUp(st, self.Name, k.progress)
		}
		arrived := newOwnerReady(st, v, self.Name, k.progress)
		for run := range v.Map.Of(given.Intersect(k.opened.openOrQueued(v))) {
			awaitsOtherFormerOwner := len(run.FormerOwners) > 1 && held[protocol.HandoffOf(run.Slot)]
			if !arrived(run.Slot) || k.busy.hasAny(name, run) || awaitsOtherFormerOwner {
				all[protocol.HandoffOf(run.Slot)] = true
			}
		}
	}
	return all
}

// heldUp are the handoffs in which a bucket has several former owners, and a former owner other than node lacks the
// map.
func heldUp(st *cluster.State, node string, known protocol.ProgressOfAll) map[protocol.Handoff]bool {
	all := map[protocol.Handoff]bool{}
	for _, v := range st.Services {
		for run := range v.Map.Runs() {
			lacks := func(former string) bool { return former != node && known[former].Applied < run.MovedAt }
			if len(run.FormerOwners) > 1 && slices.ContainsFunc(run.FormerOwners, lacks) {
				all[protocol.HandoffOf(run.Slot)] = true
			}
		}
	}
	return all
}

// keep changes a share by the map into one by what the kernel already does:
//
//   - A bucket that the kernel has open, and that has not moved since, stays open. An earlier
//     process knew that it was released.
//   - A bucket that was given away too early stays as it is: otherwise no node would get its
//     clients' packets. The new owner waits for the release. If only this node had flows, the
//     bucket stays its own, and it need not ask a new owner that may be dead.
//
// None of this holds for a service whose bucket numbers have changed their meaning.
func (k localFacts) keep(v cluster.Service, self cluster.Node, share Share, early map[protocol.Handoff]bool) Share {
	if share[TakingOver].Empty() && share[Draining].Empty() {
		return share
	}
	taken := v.Map.Where(share[TakingOver], func(slot cluster.Slot) bool { return slot.MovedAt <= k.opened.index })
	goesOn := v.Map.Where(k.gaveAway(self, share), func(slot cluster.Slot) bool { return early[protocol.HandoffOf(slot)] })
	taken = taken.Intersect(k.opened.of(v, k.opened.open))
	open, queued := goesOn.Intersect(k.opened.of(v, k.opened.open)), goesOn.Intersect(k.opened.of(v, k.opened.queued))
	own := open.Intersect(k.opened.own[v.Name])
	share[TakingOver] = share[TakingOver].Minus(taken).Union(queued)
	share[Draining] = share[Draining].Minus(open).Minus(queued)
	share[TakenOver] = share[TakenOver].Union(taken).Union(open.Minus(own))
	share[Own] = share[Own].Union(own)
	return share
}

// decidableIn are the buckets that a ruleset queues and whose earlier owners have released them. before is what the
// kernel did under the previous ruleset.
func decidableIn(st *cluster.State, node string, known protocol.ProgressOfAll, before openBuckets, rs spec.Ruleset) bucketSets {
	all := bucketSets{}
	for _, s := range rs.Services {
		if s.TakingOver.Empty() {
			continue
		}
		v := st.Services[s.Name]
		stay := v.Map.Where(s.TakingOver.Intersect(before.of(v, before.decidable)), func(slot cluster.Slot) bool { return slot.Owner != node })
		released := before.slotsOf(v, node).Where(s.TakingOver, func(slot cluster.Slot) bool { return known.ReleasedTo(node, slot) })
		all[s.Name] = stay.Union(released)
	}
	return all
}
