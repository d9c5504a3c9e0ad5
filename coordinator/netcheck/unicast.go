package netcheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"earshot/internal/text/words"
	"earshot/nft/spec"
)

// A RelayResult is what the running test of the segment knows of the frames that other nodes relay to a
// node, for one unicast address.
type RelayResult struct {
	Address netip.Addr `json:"address"`
	// Hears are the nodes whose frames arrive, and Misses those whose frames are known to be lost.
	Hears  []string `json:"hears,omitempty"`
	Misses []string `json:"misses,omitempty"`
}

// relayOf returns the result for an address, or nil if that is not unicast.
func (r Report) relayOf(address netip.Addr) *RelayResult {
	if i := slices.IndexFunc(r.Relayed, func(one RelayResult) bool { return one.Address == address }); i >= 0 {
		return &r.Relayed[i]
	}
	return nil
}

func (n *network) unicast() bool {
	return slices.ContainsFunc(n.nodes, func(node node) bool { return node.relay != nil })
}

// checkRelay finds nodes that do not receive what others relay.
func (n *network) checkRelay() {
	before := len(n.findings)
	var names []string
	for _, r := range n.nodes {
		names = append(names, r.name)
		if r.relay == nil {
			continue // it has not applied the change of the mode yet
		}
		var silent []string
		for _, other := range n.nodes {
			if other.name != r.name && !slices.Contains(r.relay.Hears, other.name) {
				silent = append(silent, other.name)
			}
		}
		switch {
		case len(r.relay.Misses) > 0:
			n.add(Finding{
				Severity: spec.Fail, Node: r.name,
				What: fmt.Sprintf("receives no relayed frames from %s on %s", words.Names(r.relay.Misses), r.Interface),
				Mend: "let the nodes' switch ports reach each other, with any source IP address and at full MTU",
				Note: "check port isolation, VLANs, source address filters (IP source guard, port security) and the MTU of ports and nodes. Also, " + testFrameFilters +
					", and must not track the services' connections: it sees only one direction of relayed ones",
			})
		case len(silent) > 0:
			n.add(Finding{
				Severity: spec.Warn, Node: r.name, What: "has no result yet for relayed frames from " + words.Names(silent),
				Mend: "run `earshot check` again in a few seconds",
			})
		}
	}
	switch {
	case len(n.nodes) == 1 && len(n.findings) == before:
		n.ok("there is no other node to relay frames to")
	case len(n.findings) == before:
		n.ok("relayed frames pass between all nodes (%s)", strings.Join(names, ", "))
	}
}

// UnicastCommand is the command that makes a service unicast.
func UnicastCommand(service string) string {
	return "earshot service set " + service + " mac_mode=unicast"
}

// firstService is enough for a change of the mode: it holds for the whole address.
func (n *network) firstService() string {
	first, _, _ := strings.Cut(n.service, ", ")
	return first
}

// NeedUnicast names a service of each address whose cluster MAC the network does not carry, although it
// carries other frames, also relayed ones.
func NeedUnicast(reports []Report) (services []string) {
	for _, service := range servicesOf(reports) {
		if n := networkOf(service, reports); n.losesClusterMAC() && !n.checksSources() {
			services = append(services, n.firstService())
		}
	}
	return services
}

// GatewayFails reports whether a gateway answers a node, but not a virtual IP.
func GatewayFails(reports []Report) bool {
	return slices.ContainsFunc(servicesOf(reports), func(service string) bool { return networkOf(service, reports).gatewayFails() })
}

func (n *network) losesClusterMAC() bool {
	return !n.unicast() && (n.filtersClusterMAC() || n.gatewayFails() || n.dropsReplies())
}

func (n *network) gatewayFails() bool {
	return slices.ContainsFunc(n.gateways(), n.fails)
}

func (n *network) filtersClusterMAC() bool {
	for _, r := range n.nodes {
		for _, from := range r.From {
			if from.Broadcast > 0 && from.Cluster == 0 {
				return true
			}
		}
	}
	return false
}
