package coordinator

import (
	"earshot/coordinator/internal/detect/firewall"
	"earshot/coordinator/internal/detect/handshake"
	"earshot/coordinator/internal/detect/segment"
)

// addDetectors creates the detectors that the config has the means for.
func (n *thisNode) addDetectors() {
	cfg := n.cfg
	var routeClients segment.Clients
	var portClients firewall.Clients
	if cfg.Handshakes != nil {
		n.handshakes = handshake.New(handshake.Config{
			Node: cfg.Node, State: n.served, Network: cfg.Handshakes, Addresses: n.handoff.Addresses, Ready: n.ready,
			Answers: n.Answers, Alone: n.Alone, Peers: n.peers, Log: n.log,
			Released: func() uint64 { released, _ := n.successor.Counts(); return released },
		})
		routeClients, portClients = n.handshakes, n.handshakes
	}
	if cfg.Firewall != nil {
		n.firewall = firewall.New(firewall.Config{
			Node: cfg.Node, State: n.served, Addresses: n.handoff.Addresses, Firewall: cfg.Firewall, Clients: portClients,
			AwaitsHook: n.ready.AwaitsHook, Yield: n.ready.Report, Judged: n.holder.RenewNow, Peers: n.peers, Log: n.log,
		})
		n.holder.Unprepared = n.firewall.Pending
	}
	n.segment = segment.New(segment.Config{
		Node: cfg.Node, Lease: cfg.Timing.Lease, Bus: n.bus, Store: n.store, Network: cfg.Segment, Clients: routeClients,
		Kernel: n.handoff, Ready: n.ready, Peers: n.peers, Answers: n.Answers, Log: n.log,
	})
}
