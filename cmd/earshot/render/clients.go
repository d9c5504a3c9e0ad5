package render

import (
	"slices"
	"time"

	"earshot/coordinator/api"
)

// This file words what the nodes have seen of their clients.

// failedShare is the part of a node's recent handshakes that have failed.
func failedShare(n api.ShareStatus) string {
	if n.Handshakes == nil || n.Handshakes.Sampled == 0 {
		return "-"
	}
	return percent(n.Handshakes.Failed, n.Handshakes.Sampled)
}

// isWatched reports that some node watches the service's clients, and has told.
func isWatched(s api.ServiceStatus) bool {
	return slices.ContainsFunc(s.Nodes, func(n api.ShareStatus) bool { return n.Handshakes != nil })
}

// lastClient is empty if no node can tell.
func lastClient(s api.ServiceStatus) string {
	switch {
	case !isWatched(s):
		return ""
	case s.LastClientMS == 0:
		return "no new client since the agents' start"
	}
	return "last new client " + roughly(max(s.LastClientMS, time.Second.Milliseconds())) + " ago"
}

func (r *statusText) lastClient(s api.ServiceStatus) {
	if text := lastClient(s); text != "" {
		r.line("%s", r.paint(dim, text))
	}
}
