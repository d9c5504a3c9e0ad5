package role

import (
	"slices"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// Tenure identifies the incumbent's time in the role, by the index of the move that began it.
func Tenure(v cluster.Service) uint64 { return v.Map.At(0).MovedAt }

// Logged returns the facts of a node as far as the log has them. graceOver says that the grace of a silent incumbent
// has ended.
func Logged(st *cluster.State, v cluster.Service, node string, graceOver bool) Facts {
	f := Facts{ByDatabase: v.FollowsPrimary(), Barred: slices.Contains(v.Barred, node)}
	switch owner := v.Map.At(0).Owner; {
	case owner == node:
		f.Incumbent = Self
	case Awaited(st, v) && !graceOver:
		f.Incumbent = InGrace
	case owner != "" && st.Nodes[owner].Serves(v.Name):
		f.Incumbent = Serving
	default:
		f.Incumbent = Gone
	}
	return f
}

// Awaited reports whether the incumbent has fallen silent while it served, and gets a grace.
func Awaited(st *cluster.State, v cluster.Service) bool {
	if !v.OneActive() || v.Grace <= 0 {
		return false
	}
	n := st.Nodes[v.Map.At(0).Owner]
	// If a node has reported a lost link and still has the role, no standby had a link either: their switch has failed.
	keptWithoutLink := v.EarshotDecides() && n.Cause(v.Name).Row().Flows == cause.Lost
	return n.Failed && !n.Out && (n.NotReady[v.Name] == "" || keptWithoutLink)
}

// Reports has what each node has last reported about a service. The report of a silent node has no answer.
type Reports map[string]protocol.Role

// Answer returns what the health check says of a node's database.
func (all Reports) Answer(node string) Answer {
	switch r := all[node]; {
	case r.Passes > 0:
		return Primary
	case r.Replica:
		return Replica
	}
	return Unknown
}

// Facts returns all facts of a node but Lasting.
func (all Reports) Facts(st *cluster.State, v cluster.Service, node string, graceOver bool) Facts {
	f, r := Logged(st, v, node, graceOver), all[node]
	if !f.ByDatabase {
		f.StartFailed = r.StartFailed
		if st.Eligible(v.Name)[node] {
			f.Answer = Primary
		}
		return f
	}
	incumbent := all[v.Map.At(0).Owner]
	if f.Incumbent == Gone && incumbent.Replica && incumbent.Trusted {
		f.Incumbent = Demoted
	}
	// A new leader has no report of a dead node.
	logged := st.Nodes[node].NotReady[v.Name]
	diedAsPrimary := st.Nodes[node].Failed && logged == ""
	f.Stranger = r.NeverReplica && incumbent.ReplicaIn > 0
	f.CanTell = r.ReplicaIn > 0 || f.Stranger || logged == cause.ReplicaText || diedAsPrimary
	f.Answer = all.Answer(node)
	f.Trusted = r.Trusted
	// A primary that is still trusted has had no lease, so its record is out of date.
	f.Promoted = r.ReplicaIn == Tenure(v) && !r.Trusted && !all.contested(node)
	return f
}

// contested reports whether another node is a primary. The incumbent may then have stepped down for that other node.
func (all Reports) contested(node string) bool {
	for other := range all {
		if other != node && all.Answer(other) == Primary {
			return true
		}
	}
	return false
}
