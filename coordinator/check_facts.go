package coordinator

import (
	"context"
	"slices"

	"earshot/coordinator/status"
	"earshot/internal/warning"
)

// A health check sees one server. What its failure means also depends on the peers and on the clients.

// PeersBusy reports that each other node that serves a service is overloaded. It asks the leader.
func (n *thisNode) PeersBusy(ctx context.Context, service string) bool {
	s := status.Reporter{Config: n.reports(), NoFlows: true}.Status(ctx)
	for name, peer := range n.served().Nodes {
		isBusy := func(w warning.Warning) bool {
			return w.Is(warning.ServerBusy) && w.Node == name && w.Subject == service
		}
		if name != n.cfg.Node && peer.Serves(service) && !slices.ContainsFunc(s.Details, isBusy) {
			return false
		}
	}
	return true
}

// The longest headers of a TCP segment without data: a SYN-ACK with its options.
const longestHeaders4, longestHeaders6 = 60, 80

// Sent is the bytes that this node has sent to a service's clients, less the most that the headers can have. So a server
// that only accepts connections and closes them adds nothing.
func (n *thisNode) Sent(service string) (sum int64, known bool) {
	if n.kernel == nil {
		return 0, false
	}
	sums, err := n.traffic.Sums()
	headers := int64(longestHeaders4)
	if n.served().Services[service].Address.Addr().Is6() {
		headers = longestHeaders6
	}
	sent, counted := sums[service]
	return int64(sent.BytesOut) - headers*int64(sent.PacketsOut), counted && err == nil
}

// checkMayBeWrong reports that no node passes a service's check, while the server here answers its clients.
func (n *thisNode) checkMayBeWrong(service string) bool {
	for _, node := range n.served().Nodes {
		if node.Serves(service) {
			return false
		}
	}
	return n.ready.Measure()[service].Suspect
}
