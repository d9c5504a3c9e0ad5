package netcheck

import (
	"slices"
	"strings"

	"earshot/nft/spec"
)

// NeedOneActive has a finding for each service whose network seems not to carry equal peers. Others name the fault itself.
func NeedOneActive(reports []Report) (findings []Finding) {
	for _, service := range servicesOf(reports) {
		n := networkOf(service, reports)
		f := Finding{Severity: spec.Warn, Service: n.firstService()}
		cure := OneActiveFor(service, reports)
		switch {
		case cure == "":
			continue
		case n.losesRelayed(), n.unicast() && n.checksSources():
			f.What = "the network drops frames that the nodes relay to each other"
			f.Mend = "if the nodes' ports check source addresses, as on OpenStack, " + cure +
				". If the network floods the cluster MAC, mac_mode=multicast works, too"
		case n.checksSources() && n.losesClusterMAC():
			f.What = "the network does not carry the cluster MAC, and its ports would drop relayed frames"
			f.Mend = "if the network must stay as it is, " + cure
		case n.dropsHandshakes(reports):
			f.What = "test frames pass between the nodes, but handshakes do not"
			f.Mend = admitNodes + ". If the firewalls already allow them, the port and the virtual IP, a stateful one of the hypervisor drops them, as OVN's ACLs do: " + cure
		case n.checksSources() && (n.lacksProofOfARP() || advisesUnicast(f.Service, reports)):
			f.What = "the nodes' ports check source addresses, and may also drop ARP replies with the cluster MAC"
			f.Mend = "if clients are not served, " + cure
		default:
			continue
		}
		findings = append(findings, f)
	}
	return findings
}

// OneActiveFor is the command that gives the services of an address, as in "api, web", one active node, with its price.
func OneActiveFor(services string, reports []Report) string {
	for _, r := range reports {
		for service := range strings.SplitSeq(services, ", ") {
			if cure := r.OneActive[service]; cure != "" {
				return cure
			}
		}
	}
	return ""
}

func (n *network) losesRelayed() bool {
	return slices.ContainsFunc(n.nodes, func(r node) bool { return r.relay != nil && len(r.relay.Misses) > 0 })
}

// dropsHandshakes reports that each TCP handshake with a server ends in silence, although its client's test frames arrive.
func (n *network) dropsHandshakes(reports []Report) bool {
	dropped := false
	for _, r := range reports {
		for _, h := range r.Handshakes {
			if h.Service != n.firstService() || !h.Listens {
				continue
			}
			silence := h.Step == spec.StepNoReply || h.Step == spec.StepNoACK
			if !silence || h.ClientsPass || !n.delivers(h.From, r.Node) {
				return false
			}
			dropped = true
		}
	}
	return dropped
}

func (n *network) delivers(from, to string) bool {
	return slices.ContainsFunc(n.nodes, func(r node) bool {
		relayed := r.relay != nil && slices.Contains(r.relay.Hears, from)
		return r.name == to && (relayed || r.From[from].Cluster > 0)
	})
}
