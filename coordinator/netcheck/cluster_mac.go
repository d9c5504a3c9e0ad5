package netcheck

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"earshot/nft/spec"
)

// The cluster changes its mode by these results, so each needs positive evidence. In doubt there is no fault.

// A MACFault is a test's proof that clients cannot reach an address by its cluster MAC.
type MACFault struct {
	Address netip.Addr
	Cause   string
	// OfSwitch: no node receives the cluster MAC. Otherwise hosts do not learn it.
	OfSwitch bool
	// Foreseen: the gateway had shown the fault for some seconds before the test.
	Foreseen bool
	// SomeArrive: other clients send to the cluster MAC.
	SomeArrive bool
	// NoRelay says why unicast would not work, and what to do. It is empty if relayed frames pass between all nodes.
	NoRelay string
}

// MACFaults has the faults of all addresses with a cluster MAC.
func MACFaults(reports []Report) (faults []MACFault) {
	for _, service := range servicesOf(reports) {
		n := networkOf(service, reports)
		if n.unicast() || len(n.nodes) == 0 {
			continue
		}
		f := MACFault{Address: n.nodes[0].Address, OfSwitch: n.reachesNoNode(), Foreseen: n.foreseen(), SomeArrive: n.hasClients()}
		gateways := n.gateways()
		switch missing := slices.IndexFunc(gateways, n.misses); {
		case f.OfSwitch:
			f.Cause = n.filtered()
		case missing >= 0:
			f.Cause = n.missedBy(gateways[missing])
		case n.dropsReplies() && n.passesBroadcasts():
			f.Cause = fmt.Sprintf("the nodes' switch ports drop %s with the cluster MAC %s", resolution(f.Address), n.mac())
		default:
			continue
		}
		if !n.relays() {
			f.NoRelay = "the network drops relayed frames, too: repair what `earshot check` names, or " + cmp.Or(OneActiveFor(service, reports), "take one active node")
		}
		faults = append(faults, f)
	}
	return faults
}

// everyPair reports whether something holds for the frames from each node to each other one.
func (n *network) everyPair(holds func(from, to node) bool) bool {
	for _, from := range n.nodes {
		for _, to := range n.nodes {
			if from.name != to.name && !holds(from, to) {
				return false
			}
		}
	}
	return true
}

func (n *network) passesBroadcasts() bool {
	return n.everyPair(func(from, to node) bool { return to.From[from.name].Broadcast >= enoughFrames })
}

// hasClients reports whether any host's frame to the cluster MAC has reached a node.
func (n *network) hasClients() bool { return slices.ContainsFunc(n.nodes, node.hasClients) }

func (r node) hasClients() bool {
	return slices.ContainsFunc(r.Senders, func(s spec.Sender) bool { return s.Cluster > 0 })
}

// reachesNoNode reports that all nodes get each other's broadcasts, and none gets any frame to the cluster MAC.
func (n *network) reachesNoNode() bool {
	filtered := func(from, to node) bool { return to.From[from.name].Cluster == 0 }
	// The gateway's ARP reply goes to the cluster MAC. Of two nodes, it tells which port filters.
	alike := func(a, b node) bool { return a.GatewayRefuses == b.GatewayRefuses }
	return len(n.nodes) > 1 && !n.unicast() && n.passesBroadcasts() && n.everyPair(filtered) && n.everyPair(alike) && !n.hasClients()
}

func (n *network) filtered() string {
	return fmt.Sprintf("each node receives broadcasts, but no frames to %s: %s", n.mac(), n.explainFilter(n.nodes[0]).What)
}

// misses reports that a gateway sends nothing to the cluster MAC, although it tries to reach the virtual IP. Each sign alone
// has a harmless cause: the gateway filters pings, has a static entry, or watches the address.
func (n *network) misses(g spec.Gateway) bool {
	cluster, other := n.sent(g.MAC)
	signs := slices.DeleteFunc([]bool{n.pings(g), n.refuses(g), n.foreseen()}, func(holds bool) bool { return !holds })
	return !n.unicast() && g.MAC != "" && cluster == 0 && (other > 0 || len(signs) > 1)
}

func (n *network) foreseen() bool {
	return slices.ContainsFunc(n.nodes, func(r node) bool { return r.foreseen })
}

func (n *network) missedBy(g spec.Gateway) string {
	if n.refuses(g) {
		return fmt.Sprintf("the default gateway %s ignores %s from the cluster MAC, or a switch drops frames with that MAC", g.Address, resolution(g.Address))
	}
	return fmt.Sprintf("the default gateway %s does not learn the cluster MAC by %s, or a switch drops its frames to that MAC", g.Address, resolution(g.Address))
}

// relays reports that frames from a foreign address pass between all nodes.
func (n *network) relays() bool {
	return n.everyPair(func(from, to node) bool {
		got := to.From[from.name]
		bothTried := got.UnicastSent > 0 && from.From[to.name].UnicastSent > 0
		return got.Foreign > 0 && (got.Unicast > 0 || !bothTried)
	})
}
