package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/status"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// A health check sees one server. What its failure means also depends on the peers.

// standbyMemory is how long a standby that has failed under a role's load counts as no better. It has no load that could
// show it, and each trial resets all connections twice.
const standbyMemory = 10 * time.Minute

// PeersBusy reports that each other node that serves a service is overloaded, or would be. It asks the leader.
func (n *thisNode) PeersBusy(ctx context.Context, service string) bool {
	s := status.Reporter{Config: n.reports(), NoFlows: true}.Status(ctx)
	st := n.served()
	for name, peer := range st.Nodes {
		isBusy := func(w warning.Warning) bool {
			return w.Is(warning.ServerBusy) && w.Node == name && w.Subject == service
		}
		wouldBe := st.Services[service].OneActive() && n.standbyFailures.lately(time.Now(), peer, service)
		if name != n.cfg.Node && peer.Serves(service) && !wouldBe && !slices.ContainsFunc(s.Details, isBusy) {
			return false
		}
	}
	return true
}

// recentFailures remembers the nodes' failures to serve for longer than the log does.
type recentFailures struct {
	mu   sync.Mutex
	seen map[[2]string]time.Time // by node and service
}

func (r *recentFailures) lately(now time.Time, n cluster.Node, service string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen = map[[2]string]time.Time{}
	}
	key := [2]string{n.Name, service}
	if n.Failures[service] > 0 {
		r.seen[key] = now
	}
	return now.Sub(r.seen[key]) < standbyMemory
}

func isOfCheck(f cause.Fault) bool { return f.Cause == cause.Check || f.Cause == cause.Unchecked }

// checkWarning says that this node fails a service's check. If no node passes, it names the check. That is suspect if the
// server turns it away, and an outage otherwise, unless a fallback check passes (C1).
func (n *thisNode) checkWarning(service string, fault cause.Fault) warning.Warning {
	st := n.served()
	passes := func(name string) bool { return st.Nodes[name].Serves(service) }
	measured := n.ready.Measure()[service]
	if len(measured.Failing) == 0 || slices.ContainsFunc(st.NodeNames(), passes) {
		return warning.NotReady(service, fault.Text)
	}
	why := fault.Text + "; failing: " + words.Some(measured.Failing, 3)
	passesWhileOut := func(name string) bool {
		other := st.Nodes[name]
		return other.Out && !other.Failed && !other.Witness && other.Cause(service) == cause.None
	}
	if measured.Suspect && !slices.ContainsFunc(st.NodeNames(), passesWhileOut) {
		return warning.CheckSuspect.Of(service, "its server turns the check of %s away, so that may be wrong: %s", service, why)
	}
	w := warning.NotReady(service, why)
	if !n.ready.PassesFallbackCheck(service) {
		w.Clients = warning.AllClients
	}
	return w
}
