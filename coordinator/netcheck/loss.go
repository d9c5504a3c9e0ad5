package netcheck

import (
	"fmt"
	"net/netip"
	"slices"

	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/nft/spec"
)

// Frames to the nodes' own MACs tell a lossy link from a limit on multicast.

const (
	// enoughUnicast is how many of them show a loss, and leastLost how many must be missing.
	enoughUnicast, leastLost = 40, 3
)

func isLossy(c spec.TestCounts) bool {
	return c.UnicastSpan >= enoughUnicast && c.UnicastSpan-c.Unicast >= leastLost
}

// lossyPort names the node that all lossy ways have in common.
func (n *network) lossyPort() (_ warning.Warning, found bool) {
	var suspects, ends []string
	for _, r := range n.nodes {
		suspects = append(suspects, r.name)
	}
	for _, to := range n.nodes {
		for _, from := range n.nodes {
			if isLossy(to.From[from.name]) {
				ends = append(ends, from.name, to.name)
				suspects = slices.DeleteFunc(suspects, func(name string) bool { return name != from.name && name != to.name })
			}
		}
	}
	const effect = "loses frames to any MAC, so clients have to retransmit"
	switch {
	case len(ends) == 0:
		return warning.Warning{}, false
	case len(suspects) == 1:
		return warning.PortLossy.Of(suspects[0], "the link of %s %s: check its cable and switch port, and run `earshot out %[1]s` until then", suspects[0], effect), true
	}
	names := words.Names(slices.Compact(slices.Sorted(slices.Values(ends))))
	return warning.PortLossy.Of(names, "the network between %s %s: check their cables and switch ports, and the links between their switches", names, effect), true
}

// ExplainLoss is the warning for an address whose beacons are lost. Without a result of the test, the caller's own warning
// stands. gaps says that the beacons of each peer arrive, but not all of them.
func ExplainLoss(address netip.Addr, gaps bool, reports []Report) (_ warning.Warning, found bool) {
	const lost = "some frames to the cluster MAC of %s are lost, so clients have to retransmit"
	w := warning.FramesLost.Of(address.String(), lost+": run `earshot check`", address)
	w.About = warning.Address
	for _, service := range servicesOf(reports) {
		n := networkOf(service, reports)
		if len(n.nodes) < 2 || n.nodes[0].Address != address {
			continue
		}
		if ofPort, found := n.lossyPort(); found {
			return ofPort, true
		}
		limited := func(from, to node) bool {
			return to.From[from.name].Unicast >= enoughUnicast && (gaps || to.getsClusterMAC())
		}
		if n.everyPair(limited) {
			w.Text = fmt.Sprintf(lost+". Those to the nodes' own MACs arrive: on Wi-Fi or with storm control, run `%s`", address, UnicastCommand(n.firstService()))
			return w, true
		}
	}
	return w, gaps
}

// getsClusterMAC reports whether any frame to the cluster MAC has come, of a peer or a client. A limit may drop all of one sender.
func (r node) getsClusterMAC() bool {
	for _, from := range r.From {
		if from.Cluster > 0 {
			return true
		}
	}
	return r.hasClients()
}
