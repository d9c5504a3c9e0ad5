package status

import (
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/internal/active"
	"earshot/coordinator/leader"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// nodeWarnings returns the warnings that the nodes report of themselves.
func nodeWarnings(names []string, nodes map[string]leader.NodeReport) []warning.Warning {
	var all []warning.Warning
	for _, name := range names {
		for _, w := range nodes[name].Warnings {
			all = append(all, w.On(name))
		}
	}
	return all
}

// failedWarning names the nodes that were declared dead.
func failedWarning(nodes []api.NodeStatus) []warning.Warning {
	var failed []string
	for _, n := range nodes {
		if n.State == api.StateFailed {
			failed = append(failed, n.Name)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return []warning.Warning{warning.NodeFailed.New("failed: %s", warning.Some(failed, 8))}
}

// leaseWarnings name the nodes that should serve clients and cannot. Only a leader knows them.
func leaseWarnings(s api.Status) []warning.Warning {
	var all []warning.Warning
	for _, n := range s.Nodes {
		needsLease := !n.Gone() && !n.Restarting && n.Role != api.RoleWitness
		owns := func(v api.ServiceStatus) bool { return shareOf(v, n.Name).Own != "" }
		joins := n.Alive && !slices.ContainsFunc(s.Services, owns) // its first grant waits for the map
		if s.Cluster.Quorum && needsLease && n.LeaseMS == 0 && !joins {
			all = append(all, noLease(n.Name))
		}
	}
	return all
}

func noLease(node string) warning.Warning {
	w := warning.NoLease.New("%s has no lease, so it serves no clients", node)
	w.Node = node
	return w
}

// serviceWarnings say why clients of the services are not served, as far as the state shows.
func serviceWarnings(st *cluster.State, m mode) []warning.Warning {
	var all []warning.Warning
	entries := st.Entries()
	faulty := map[string]bool{}
	for _, n := range st.Nodes {
		for service := range n.NotReady {
			faulty[service] = faulty[service] || n.Cause(service).Row().Fault
		}
	}
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		ownerless := Ownerless(st, name)
		if m == asLastNode && m.fences(st, v) { // no bucket is served, whoever owns it
			all = append(all, fenced(v))
			continue
		}
		if !ownerless.Empty() && v.OneActive() {
			all = append(all, warning.NoOwner.Of(name, "service %s: no node is active", name))
		} else if !ownerless.Empty() {
			all = append(all, noOwner(name, ownerless.String()))
		}
		all = append(append(all, nodesWarnings(st, v)...), standbyWarning(st, v)...)
		closed := v.OneActive() && !active.May(st, v.Map.At(0).Owner, name)
		hasFault := func(n cluster.Node) bool { return n.Cause(name).Row().Fault }
		switch {
		case st.RejectsFlows(name) && v.OneActive():
			all = append(all, warning.Refusing.Of(name, "service %s: no node can serve it, so none is active", name))
		case st.RejectsFlows(name):
			all = append(all, refusing(name))
		case ownerless.Len() == v.Map.Len():
		case m.fences(st, v):
			all = append(all, fenced(v))
		case lacksEntry(v, entries):
			all = append(all, warning.NoEntry.Of(name, "service %s: no node receives the frames to %s", name, v.Address.Addr()))
		case !faulty[name]: // the usual case
		case closed && stuck(st, name, hasFault):
			all = append(all, warning.NoReadyNode.Of(name, "service %s: no node can serve it, so none is active", name))
		case stuck(st, name, func(n cluster.Node) bool { return n.Cause(name).Row().Fault && !passesFallback(v, n) }):
			all = append(all, warning.NoReadyNode.Of(name, "service %s: no node can serve it: its clients go to nodes that are not ready", name))
		case stuck(st, name, hasFault):
			all = append(all, warning.FallbackOnly.Of(name, "service %s: no node passes its check: its clients go to those that still respond", name))
		}
	}
	return namingIn(st, all)
}

// nodesWarnings say where a service's `nodes` do not mean what they say.
func nodesWarnings(st *cluster.State, v cluster.Service) (all []warning.Warning) {
	if len(v.Nodes) == 0 {
		return nil
	}
	member := func(name string) bool { _, is := st.Nodes[name]; return is }
	if unknown := slices.DeleteFunc(slices.Clone(v.Nodes), member); len(unknown) > 0 {
		all = append(all, warning.UnknownNodes.Of(v.Name, "service %s: the cluster has no node %s, which its `nodes` name", v.Name, warning.Some(unknown, 8)))
	}
	if slices.ContainsFunc(v.Nodes, func(name string) bool { return member(name) && st.Nodes[name].In() }) {
		return all
	}
	serving := slices.DeleteFunc(st.NodeNames(), func(name string) bool {
		return st.Nodes[name].Failed || !v.Map.Any(func(slot cluster.Slot) bool { return slot.Owner == name })
	})
	if len(serving) > 0 {
		all = append(all, warning.OutsideNodes.Of(v.Name, "service %s: none of its nodes is in, so its clients stay on %s", v.Name, warning.Some(serving, 8)))
	}
	return all
}

func noOwner(service, buckets string) warning.Warning {
	return warning.NoOwner.Of(service, "service %s: no node serves buckets %s", service, buckets)
}

func fenced(v cluster.Service) warning.Warning {
	return warning.Fenced.Of(v.Name, "service %s: no node serves it: %s", v.Name, WhyFenced(v))
}

// closedTo warns of the services that a last node may not serve. The map of a node that stands by does not show that.
func closedTo(st *cluster.State, last string) (all []warning.Warning) {
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		if !asLastNode.fences(st, v) && !v.Allows(last) {
			all = append(all, warning.Fenced.Of(name, "service %s: no node serves it: there is no quorum, and %s is not among its nodes", name, last))
		}
	}
	return all
}

// WhyFenced is the reason for a service of which Reporter.Fenced holds.
func WhyFenced(v cluster.Service) string {
	if v.NeedsQuorum() || v.OneActive() {
		return WhyNeedsQuorum(v) + ", and there is no quorum"
	}
	return WhyNeedsQuorum(v) + ", and most voters are gone"
}

// WhyNeedsQuorum says which key keeps a service out of a claim.
func WhyNeedsQuorum(v cluster.Service) string {
	switch {
	case v.NeedsQuorum():
		return "it has quorum_loss: fence"
	case v.OneActive():
		return "it has one active node"
	}
	return "it lacks quorum_loss: last_node"
}

func refusing(service string) warning.Warning {
	return warning.Refusing.Of(service, "service %s: no node can serve it: new flows are refused", service)
}

// stuck reports that the service's buckets are all on bad nodes, and have no other to go to. While they have,
// they move in a moment, which is worth no warning.
func stuck(st *cluster.State, service string, bad func(cluster.Node) bool) bool {
	for name := range st.Eligible(service) {
		if !bad(st.Nodes[name]) {
			return false
		}
	}
	return !st.Services[service].Map.Any(func(slot cluster.Slot) bool {
		n, known := st.Nodes[slot.Owner]
		return known && !n.Failed && !bad(n)
	})
}

// passesFallback reports whether a node that is not ready passes a fallback check, or may. The state ranks a
// server that is merely alive the same, so the service must have such a check, or keep its checks in files.
func passesFallback(v cluster.Service, n cluster.Node) bool {
	return n.FallbackReady[v.Name] && (len(v.FallbackChecks) > 0 || len(v.Checks) == 0)
}

// survives says what it means that this node serves all buckets by a claim.
func (m mode) survives(silent, survivor string, since time.Time, served string) warning.Warning {
	does := "is alone"
	if served == api.ServedAll {
		does = "serves all clients"
	}
	if m == asLastNode {
		return warning.Survivor.New("most voters have been unreachable since %s: %s %s, and nothing can be changed until they are back",
			since.Format(time.TimeOnly), survivor, does)
	}
	return warning.Survivor.New("%s has been unreachable since %s: %s %s, and nothing can be changed until %s is back",
		silent, since.Format(time.TimeOnly), survivor, does, silent)
}

// peerSurvives leaves the verdict open: only the peer knows how its servers are.
func peerSurvives(peer string) warning.Warning {
	w := warning.Survivor.New("%s serves as the last node, and this one stands by", peer)
	w.Clients = warning.MaybeClients
	return w
}

// VoteWarning says what the next failure would do to the cluster, if another node or a repair would
// prevent that.
func VoteWarning(s api.Status) string { return strings.Join(warning.Texts(voteWarning(s)), "") }

// voteWarning has one warning at most.
func voteWarning(s api.Status) []warning.Warning {
	var voters, failed, dead []string
	stopped := 0
	for _, n := range s.Nodes {
		if n.Gone() {
			dead = append(dead, n.Name)
		}
		if !n.Voter {
			continue
		}
		voters = append(voters, n.Name)
		if n.State == api.StateFailed {
			failed = append(failed, n.Name)
		}
		if n.State == api.StateStopped {
			stopped++
		}
	}
	slices.Sort(failed)
	living := len(voters) - len(failed) - stopped
	afterVoter := "the others stop serving, too"
	afterNext := "stops the cluster"
	if s.Cluster.LastNode {
		afterVoter = "only services with quorum_loss: last_node go on"
		afterNext = "ends the quorum, and " + afterVoter
	}
	majorityFailed := len(failed) > 0 && living < cluster.Majority(len(voters))
	var w warning.Warning
	switch {
	case len(voters) == 0, len(s.Nodes) == 1, s.Cluster.Survives && len(s.Nodes) == 2:
		return nil
	case s.Cluster.Survives:
		w = warning.OnlyVote.New("%s has the only vote: if that node fails, only services with equal peers and quorum_loss: survive or last_node fail over; start %s again, or `earshot forget` one that never comes back",
			voters[0], strings.Join(dead, ", "))
	case len(voters) == 1 && len(s.Nodes) > 2 && len(dead) > 0:
		w = warning.OnlyVote.New("%s has the only vote: if that node fails, %s; start %s again, or `earshot forget` one that never comes back",
			voters[0], afterVoter, strings.Join(dead, ", "))
	case len(voters) == 1 && len(s.Nodes) > 2:
		w = warning.OnlyVote.New("%s has the only vote: if that node fails, %s; another node gets a vote when it has been reliable for a while", voters[0], afterVoter)
	case len(voters) == 1 && slices.ContainsFunc(s.Services, followsPrimary):
		w = warning.OnlyVote.New("%s has the only vote: %s", voters[0], onlyVoteOfDatabase)
	case len(voters) == 1:
		w = warning.OnlyVote.New("%s has the only vote: %s", voters[0], onlyVote)
	case majorityFailed && s.Cluster.LastNode: // the leader commits a claim by the deaths of voters that run (L6)
		return nil
	case majorityFailed:
		w = warning.MajorityFailed.New("%d of %d voters have failed (%s): nothing can be changed, and leases end; start them again; `earshot recover` is only for nodes that are gone for good",
			len(failed), len(voters), strings.Join(failed, ", "))
	case len(failed) > 0 && cluster.ToleratedFailures(len(voters), living) == 0:
		names := strings.Join(failed, ", ")
		have := "have"
		if len(failed) == 1 {
			have = "has"
		}
		w = warning.NoSpareVoter.New("%d of %d voters %s failed (%s): one more failure %s; start %s again, or `earshot forget` one that never comes back",
			len(failed), len(voters), have, names, afterNext, names)
	default:
		return nil
	}
	return []warning.Warning{w}
}

const onlyVote = "if that node fails, the others stop serving, too; quorum_loss: survive prevents that, and so does a third node or a small machine with role: witness"

// onlyVoteOfDatabase does not offer survive: a former primary that boots alone would serve old data.
const onlyVoteOfDatabase = "if that node fails, the others stop serving, too; a third node prevents that, and so does a small machine with role: witness"

func followsPrimary(v api.ServiceStatus) bool {
	return v.Active == cluster.ActiveOne && v.RoleBy == cluster.RoleByDatabase
}

// SizeWarningFor is SizeWarning for the services of a config.
func SizeWarningFor(nodes int, services []cluster.Definition) string {
	fenced := slices.ContainsFunc(services, func(d cluster.Definition) bool { return d.QuorumLoss == cluster.QuorumLossFence })
	if slices.ContainsFunc(services, cluster.Definition.FollowsPrimary) {
		return sizeWarning(nodes, fenced, onlyVoteOfDatabase)
	}
	return SizeWarning(nodes, fenced)
}

// SizeWarning says what is wrong with a number of nodes, all of them alive. fenced: one of two nodes does not take over
// from its peer.
func SizeWarning(nodes int, fenced bool) string { return sizeWarning(nodes, fenced, onlyVote) }

func sizeWarning(nodes int, fenced bool, advice string) string {
	if nodes == 2 && fenced {
		return "of two nodes one has the only vote: " + advice
	}
	return ""
}
