package status

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/leader"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// facts are what a status is made of.
type facts struct {
	state    *cluster.State
	servers  []cluster.Server
	progress protocol.ProgressOfAll
	// nodes has what the leader knows. If no leader can be reached, it has this node alone.
	nodes map[string]leader.NodeReport
	// flows are by node and service.
	flows   map[string]map[string]protocol.FlowsOf
	entries map[netip.Addr]string // of the state
	mode    mode
	past    Past      // may be nil
	claimed time.Time // when this node's claim began; zero without one
	now     time.Time
}

func (f facts) status() api.Status {
	f.entries = f.state.Entries()
	s := api.Status{
		Cluster:  api.ClusterStatus{Epoch: f.state.Epoch, Survives: f.state.Survives(), LastNode: f.state.HasLastNode()},
		Nodes:    []api.NodeStatus{},
		Services: []api.ServiceStatus{},
	}
	for _, name := range f.state.NodeNames() {
		s.Nodes = append(s.Nodes, f.node(name))
	}
	for _, name := range f.state.ServiceNames() {
		s.Services = append(s.Services, f.service(name))
	}
	return s
}

// warnings returns the warnings that are also published as events.
func (f facts) warnings(s api.Status) []warning.Warning {
	return slices.Concat(nodeWarnings(f.state.NodeNames(), f.nodes), f.mode.voteWarning(s), serviceWarnings(f.state, f.mode),
		outWarnings(f.state, f.past, f.now))
}

func (f facts) node(name string) api.NodeStatus {
	n := f.state.Nodes[name]
	known := f.nodes[name]
	s := api.NodeStatus{
		Name: name, Listen: n.Listen, State: StateOf(f.state, n), Alive: known.LeaseLeft > 0, Weight: n.Weight,
		LeaseMS: known.LeaseLeft.Milliseconds(), Role: api.RoleNode, Restarting: n.RestartLease > 0,
		Voter:   slices.ContainsFunc(f.servers, func(s cluster.Server) bool { return s.ID == n.ServerID && s.Voter }),
		Version: known.Version, Problems: ownProblems(known), Losses: n.Failures[""], Queue: math.Round(known.RunQueue*100) / 100,
		Foreign: int(known.Foreign.Rate), XDP: known.Foreign.XDP,
	}
	if cluster.AbsenceReason(n) != "" { // the leader is about to forget them
		s.Losses = 0
	}
	if known.NoLease {
		s.LeaseMS = 0
	}
	if n.Witness { // its lease shows only that it lives
		s.Role = api.RoleWitness
		s.LeaseMS = 0
	}
	if since := f.downSince(n); !since.IsZero() {
		s.DownSince = since.Format(time.RFC3339)
	}
	s.HeldUntil, s.HeldMS = f.probation(name, "")
	return s
}

// downSince is when a node failed or stopped. It is zero for a node that runs, and if the time is unknown.
func (f facts) downSince(n cluster.Node) time.Time {
	if !n.Failed || f.past == nil {
		return time.Time{}
	}
	seen := f.past.DownSince(n.Name)
	if !f.claimed.IsZero() && seen.After(f.claimed) { // a claimant holds the event back until its first client comes
		return f.claimed
	}
	return seen
}

// probation is until when the node gets no buckets of the service, or of any for "", as text and in
// milliseconds from now. Both are empty if it is not on probation.
func (f facts) probation(node, service string) (until string, left int64) {
	end, any := f.nodes[node].Probation[service]
	if !any {
		return "", 0
	}
	now := time.Now()
	rest := max(end.Sub(now), 0).Round(time.Millisecond)
	return now.Add(rest).Round(time.Second).Format(time.RFC3339), rest.Milliseconds()
}

// StateOf is the node's state in the words of the JSON.
func StateOf(st *cluster.State, n cluster.Node) string {
	switch {
	case cluster.IsAway(n):
		return api.StateStopped
	case n.Failed:
		return api.StateFailed
	case !n.Out:
		return api.StateIn
	}
	for _, v := range st.Services {
		if v.Map.Any(func(slot cluster.Slot) bool { return slot.Names(n.Name) }) {
			return api.StateDraining
		}
	}
	return api.StateOut
}
