package coordinator

import (
	"context"
	"slices"
	"strings"

	"earshot/coordinator/status"
	"earshot/internal/warning"
)

// A health check sees one server. What its failure means also depends on the peers and on the clients.

// peersBusy reports that each other node that serves a service is overloaded. It asks the leader.
func (n *thisNode) peersBusy(ctx context.Context, service string) bool {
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

// checkMayBeWrong reports that no node passes a service's check, while the server here answers its clients.
func (n *thisNode) checkMayBeWrong(service string) bool {
	for _, node := range n.served().Nodes {
		if node.Serves(service) {
			return false
		}
	}
	suspect := n.ready.Measure()[service].Suspect
	if strings.HasPrefix(suspect.Port, "udp/") && n.handshakes != nil {
		return n.handshakes.LastReply(service, suspect.Port).After(suspect.Since)
	}
	return suspect.Answers
}
