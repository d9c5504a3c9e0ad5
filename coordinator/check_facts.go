package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/status"
	"earshot/internal/cause"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// A health check sees one server. What its failure means also depends on the peers and on the clients.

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

// The longest headers of a TCP segment without data: a SYN-ACK with its options.
const longestHeaders4, longestHeaders6 = 60, 80

// Counts has the packets that have arrived for a service, and the bytes that this node has sent to its clients, less the
// most that the headers can have. So a server that only accepts connections and closes them has sent nothing.
func (n *thisNode) Counts(service string) (sent, arrived int64, known bool) {
	if n.kernel == nil {
		return 0, 0, false
	}
	sums, err := n.traffic.Sums()
	headers := int64(longestHeaders4)
	if n.served().Services[service].Address.Addr().Is6() {
		headers = longestHeaders6
	}
	sum, counted := sums[service]
	return int64(sum.BytesOut) - headers*int64(sum.PacketsOut), int64(sum.PacketsIn), counted && err == nil
}

func isOfCheck(f cause.Fault) bool { return f.Cause == cause.Check || f.Cause == cause.Unchecked }

// rejectedChecks has the services whose only fault is that a listening server turns the check away. With
// `fallback: refuse`, it leaves out those whose clients the rules refuse for that.
func (n *thisNode) rejectedChecks(faults cause.Faults) map[string]bool {
	st, rejected := n.served(), map[string]bool{}
	measure := sync.OnceValue(n.ready.Measure)
	for service, fault := range faults {
		rejected[service] = isOfCheck(fault) && measure()[service].Rejected && !st.RejectsFlows(service)
	}
	return rejected
}

// checkWarning says that this node fails a service's check. If no node passes it, the clients tell what that means: the
// check may be wrong if the server answers them, and it counts while none reaches this node. That changes only the
// warning's impact, so a pause of the clients runs no hook.
func (n *thisNode) checkWarning(service string, fault cause.Fault) warning.Warning {
	st, w := n.served(), warning.Unfit(service, fault.Text)
	for _, node := range st.Nodes {
		if node.Serves(service) {
			return w
		}
	}
	measured := n.ready.Measure()[service]
	servesErrors := measured.ErrorPages && failsAlone(st, n.cfg.Node, service) // clients may get the same pages
	counts := measured.Unreached && !st.Nodes[n.cfg.Node].PassesFallback(st.Services[service])
	switch {
	case !measured.Suspect, servesErrors:
	case counts:
		w = warning.CheckSuspect.Of(service, "no client reaches it any more, but its server has answered some, so the check of %s may be wrong: %s", service, fault.Text)
	default:
		w = warning.CheckSuspect.Of(service, "its server answers clients, so the check of %s may be wrong: %s", service, fault.Text)
	}
	if counts {
		w.Clients = warning.AllClients
	}
	return w
}

// failsAlone reports that other nodes have passed a service's check, and that none is known to fail it. A dead node
// counts with its last result.
func failsAlone(st *cluster.State, self, service string) bool {
	others := map[cause.Cause]bool{}
	for name, node := range st.Nodes {
		if name != self && !node.Witness {
			others[node.Cause(service)] = true
		}
	}
	return others[cause.None] && !others[cause.Check] && !others[cause.Unchecked]
}
