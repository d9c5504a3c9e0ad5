package netcheck

import (
	"fmt"
	"slices"
	"strings"

	"earshot/nft/spec"
)

// otherDevices is the next step for devices that do not run Linux.
const otherDevices = "For other devices see `earshot check --for VENDOR`"

// testFrameFilters is for frames that are lost whatever their MAC.
const testFrameFilters = "the firewall of a hypervisor or a switch's ACL must pass IP protocol 253 between the nodes, from any source address"

// checkDelivery finds nodes that do not receive the test frames of others.
func (n *network) checkDelivery() {
	if len(n.nodes) == 1 {
		n.ok("there is no other node to exchange test frames with")
		return
	}
	before := len(n.findings)
	heard, unheard := n.heard()
	for _, node := range unheard {
		n.add(Finding{
			Severity: spec.Fail, Node: node.name, What: "no other node receives its frames on " + node.Interface,
			Mend: "connect it to the same network as the other nodes: check its switch port, VLAN and port isolation", Note: testFrameFilters,
		})
	}
	for _, node := range n.nodes {
		n.checkReceiver(node, heard)
	}
	if len(n.findings) == before {
		n.ok("frames to %s reach every node (%s)", n.mac(), strings.Join(heard, ", "))
	}
}

// heard lists the nodes whose frames reach at least one other node, and the others. If no node is
// heard, none of them is the cause, and all count as heard.
func (n *network) heard() (heard []string, unheard []node) {
	var names []string
	for _, sender := range n.nodes {
		names = append(names, sender.name)
		if slices.ContainsFunc(n.nodes, func(r node) bool { return r.From[sender.name] != spec.TestCounts{} }) {
			heard = append(heard, sender.name)
		} else {
			unheard = append(unheard, sender)
		}
	}
	if len(heard) == 0 {
		return names, nil
	}
	return heard, unheard
}

// checkReceiver checks what a node receives from the others.
func (n *network) checkReceiver(r node, senders []string) {
	var missing []string
	broadcasts, others := 0, 0
	for _, sender := range senders {
		if sender == r.name {
			continue
		}
		others++
		if from := r.From[sender]; from.Cluster == 0 && !isLossy(from) {
			missing = append(missing, sender)
			broadcasts += from.Broadcast
		}
	}
	if len(missing) == 0 {
		return
	}
	from := "any other node"
	if len(missing) < others {
		from = strings.Join(missing, ", ")
	}
	f := Finding{
		What: fmt.Sprintf("receives nothing from %s on %s, not even broadcasts", from, r.Interface),
		Mend: "connect the nodes to one network: check cables, VLANs and port isolation", Note: testFrameFilters,
	}
	if broadcasts > 0 {
		f = n.filterFinding(r)
		f.What = fmt.Sprintf("receives broadcasts, but no frames to %s from %s: %s", r.MAC, from, f.What)
	}
	f.Severity, f.Node = spec.Fail, r.name
	n.add(f)
}

// reportFilter is the one finding for a cluster MAC that reaches no node.
func (n *network) reportFilter() {
	f := n.filterFinding(n.nodes[0])
	f.Severity, f.What = spec.Fail, n.filtered()+", so clients are not served"
	n.add(f)
}

func (n *network) filterFinding(r node) Finding {
	f := n.explainFilter(r)
	f.Note += ". Or run `" + UnicastCommand(n.firstService()) + "`, which needs nothing of the switch"
	return f
}

// explainFilter says why a switch, or the network card of the node, drops frames to the cluster MAC
// but not broadcasts.
func (n *network) explainFilter(r node) Finding {
	const noSnooping = "ip link set dev BRIDGE type bridge mcast_snooping 0"
	querier := n.querier()
	switch {
	case n.stealth():
		return Finding{
			What: "the switch does not flood frames to unknown unicast MACs, or has learned this MAC",
			Mend: "bridge link set dev PORT flood on",
			Note: "on a Linux bridge, for the port of each node. " + otherDevices + ". If `bridge fdb show` lists " + r.MAC + ", a host sends from this MAC: find it",
		}
	case slices.ContainsFunc(n.nodes, node.getsOnlyGroup):
		return Finding{
			What: "a Linux bridge between the nodes has multicast snooping on, and filters by IP address" + describe(querier),
			Mend: noSnooping,
			Note: "on the machine with the bridge; BRIDGE is its name (Proxmox VE: also each node's fwbr bridge). Or run `ip link set dev PORT type bridge_slave mcast_router 2` for the port of each node",
		}
	case querier != nil:
		return Finding{
			What: "a switch has multicast snooping on" + describe(querier),
			Mend: noSnooping, Note: "if the switch is a Linux bridge; BRIDGE is its name. " + otherDevices,
		}
	}
	return Finding{
		What: "a switch or the network card filters multicast frames",
		Mend: "ip maddress show dev " + r.Interface,
		Note: "it must list " + r.MAC + ". If it does, the switch filters: see `earshot check --for VENDOR`",
	}
}

// getsOnlyGroup reports whether frames to the cluster MAC arrive only if they are addressed to
// the multicast group.
func (r node) getsOnlyGroup() bool {
	for _, from := range r.From {
		if from.Group > 0 && from.Cluster == 0 {
			return true
		}
	}
	return false
}
