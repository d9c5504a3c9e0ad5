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

// checkMayBeWrong reports that no node passes a service's check, while the server here answers its clients.
func (n *thisNode) checkMayBeWrong(service string) bool {
	st := n.served()
	for _, node := range st.Nodes {
		if node.Serves(service) {
			return false
		}
	}
	measured := n.ready.Measure()[service]
	if measured.ErrorPages && failsAlone(st, n.cfg.Node, service) { // clients may get the same pages
		return false
	}
	return measured.Suspect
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
