package coordinator

import (
	"context"
	"net/http"
	"slices"
	"time"

	"earshot/coordinator/readiness/clustermac"
	"earshot/coordinator/readiness/firewall"
	"earshot/coordinator/readiness/handshake"
	"earshot/coordinator/readiness/segment"
	"earshot/coordinator/status/warning"
)

// A monitor looks for faults that keep clients from being served here, and reports them to package readiness.
// The overview of that package says how to add one.
type monitor interface {
	Run(context.Context) error
	// Warnings are the faults for which nothing moves. Each renewal asks, so it must not wait.
	Warnings() []warning.Warning
	// Failing reports that clients fail here, although no peer could be asked to compare (S21).
	Failing() bool
	// Routes adds the handlers for the same monitor on other nodes.
	Routes(*http.ServeMux)
}

// A detector is a monitor that runs on this node.
type detector struct {
	monitor
	part string // its name for the supervisor
	// needsNewState hides the warnings while this node's state may be old.
	needsNewState bool
}

// addDetectors creates the detectors that the config has the means for. A witness has none.
func (n *thisNode) addDetectors() {
	cfg := n.cfg
	var routeClients segment.Clients
	var portClients firewall.Clients
	if cfg.Handshakes != nil {
		n.handshakes = handshake.New(handshake.Config{
			Node: cfg.Node, State: n.served, Network: cfg.Handshakes, Addresses: n.handoff.Addresses, Ready: n.ready,
			HasLease: n.HasLease, Alone: n.Alone, Peers: n.peers, Log: n.log,
			Released: func() uint64 { released, _ := n.successor.Counts(); return released },
		})
		routeClients, portClients = n.handshakes, n.handshakes
		n.detectors = append(n.detectors, detector{monitor: n.handshakes, part: handshake.Part})
	}
	if cfg.Firewall != nil {
		n.firewall = firewall.New(firewall.Config{
			Node: cfg.Node, State: n.served, Addresses: n.handoff.Addresses, Firewall: cfg.Firewall, Clients: portClients,
			AwaitsHook: n.ready.AwaitsHook, Alone: n.Alone, Yield: n.ready.Report, Judged: n.holder.RenewNow, Peers: n.peers, Log: n.log,
			HasLeader: n.hasLeader,
		})
		// Its warnings come first: a closed port explains handshakes that fail.
		n.detectors = slices.Insert(n.detectors, 0, detector{monitor: n.firewall, part: firewall.Part})
	}
	n.segment = segment.New(segment.Config{
		Node: cfg.Node, Lease: cfg.Timing.Lease, Bus: n.bus, Store: n.store, Network: cfg.Segment, Clients: routeClients,
		Kernel: n.handoff, Ready: n.ready, Peers: n.peers, HasLease: n.HasLease, Decides: n.leadsOrClaims, Alone: n.Alone,
		Claims: n.claims, Logged: n.view.State, HearsNoClient: n.hearsNoClient, Log: n.log,
	})
	if cfg.Segment != nil {
		n.detectors = append(n.detectors, detector{monitor: n.segment, part: segment.Part, needsNewState: true})
	}
	n.fallbacks = clustermac.Open(cfg.Node, cfg.DataDir, n.peers, n.log)
	n.macWatch = clustermac.New(clustermac.Config{
		Node: cfg.Node, State: n.served, Signs: n.macSigns, HasQuorum: n.hasLeader, Fallbacks: n.fallbacks, Log: n.log,
	})
}

// hasLeader reports whether a leader grants this node's leases.
func (n *thisNode) hasLeader() bool {
	granted, _, _ := n.holder.Status(time.Now())
	return granted
}

// macSigns are the detectors' reasons to test the cluster MACs.
func (n *thisNode) macSigns() []clustermac.Sign {
	if n.handshakes == nil {
		return n.segment.Signs()
	}
	return append(n.segment.Signs(), n.handshakes.Signs()...)
}

// awaitsFirewall reports that the firewall has not been read yet. The node asks for no first lease meanwhile (F1).
func (n *thisNode) awaitsFirewall() bool { return n.firewall != nil && n.firewall.Pending() }

// clientsFail reports whether any detector sees clients fail. With `watch_handshakes: false`, no such finding counts.
func (n *thisNode) clientsFail() bool {
	return n.cfg.Handshakes != nil && slices.ContainsFunc(n.detectors, detector.Failing)
}

// detectorWarnings has the warnings of the detectors that need the newest state, or of all others.
func (n *thisNode) detectorWarnings(needNewState bool) (all []warning.Warning) {
	for _, d := range n.detectors {
		if d.needsNewState == needNewState {
			all = append(all, d.Warnings()...)
		}
	}
	return all
}

func (n *thisNode) detectorRoutes(mux *http.ServeMux) {
	for _, d := range n.detectors {
		d.Routes(mux)
	}
}
