package status

import (
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/leader"
	"earshot/coordinator/leader/role"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// nodeWarnings returns the warnings that the nodes report of themselves. One about the network shows once, and without a
// node. So does a missed fence, which the leader may not know of, because it has joined later.
func nodeWarnings(names []string, nodes map[string]leader.NodeReport) []warning.Warning {
	var own, all []warning.Warning
	for _, name := range names {
		for _, w := range nodes[name].Warnings {
			w.Node = name
			own = append(own, w)
		}
	}
	for _, w := range warning.Causes(own) {
		switch {
		case !isMissedFence(w) && !w.IsOfNetwork():
			all = append(all, w.On(w.Node))
		case w.IsOfNetwork() || !slices.ContainsFunc(all, isMissedFence):
			w.Node = ""
			all = append(all, w)
		}
	}
	return all
}

func isMissedFence(w warning.Warning) bool { return w.Is(warning.FenceMissed) }

// ownProblems leaves out what a node reports of another node, or of the network.
func ownProblems(r leader.NodeReport) []string {
	return slices.DeleteFunc(slices.Clone(r.Problems), func(text string) bool {
		return slices.ContainsFunc(r.Warnings, func(w warning.Warning) bool { return w.Text == text && (isMissedFence(w) || w.IsOfNetwork()) })
	})
}

// failedWarning names the nodes that were declared dead.
func failedWarning(s api.Status) []warning.Warning {
	var failed, times []string
	since := map[string][]string{}
	for _, n := range s.Nodes {
		if n.State != api.StateFailed {
			continue
		}
		if since[n.DownSince] == nil {
			times = append(times, n.DownSince)
		}
		since[n.DownSince] = append(since[n.DownSince], n.Name)
		failed = append(failed, n.Name)
	}
	if len(failed) == 0 {
		return nil
	}
	var phrases []string
	for _, at := range times {
		phrases = append(phrases, downPhrase(since[at], at, s.Cluster.Survivor != ""))
	}
	w := warning.NodeFailed.New("%s", words.Some(phrases, 8))
	names := summary.Names(failed, "failed node")
	switch {
	case s.Cluster.Survivor != "": // `earshot forget` needs a quorum
		w.Remedy = fmt.Sprintf("Start %s, or repair the network: nodes rejoin by themselves. `earshot recover` is only for nodes that are gone for good.", names)
	case len(failed) == 1:
		w.Remedy = fmt.Sprintf("Start %s or its agent, or repair its network, and it rejoins by itself; if it is gone for good, run `earshot forget %[1]s`.", names)
	}
	return []warning.Warning{w}
}

// downPhrase says since when some nodes are down. Without a quorum, no majority confirms that they are.
func downPhrase(nodes []string, since string, withoutQuorum bool) string {
	phrase := nodes[0] + " is down"
	if len(nodes) > 1 {
		phrase = words.Some(nodes, 8) + " are down"
	}
	if withoutQuorum {
		phrase += " or unreachable"
	}
	if since != "" {
		phrase += " since " + summary.Clock(since, time.Now())
	}
	return phrase
}

// leaseWarnings name the nodes that should serve clients and cannot. Only a leader knows them.
func leaseWarnings(s api.Status) []warning.Warning {
	var all []warning.Warning
	for _, n := range s.Nodes {
		needsLease := !n.Gone() && !n.Restarting && n.Role != api.RoleWitness
		owns := func(v api.ServiceStatus) bool { return summary.ShareOf(v, n.Name).Own != "" }
		joins := n.Alive && !slices.ContainsFunc(s.Services, owns) // its first grant waits for the map
		if s.Cluster.Quorum && needsLease && n.LeaseMS == 0 && !joins {
			all = append(all, noLease(n.Name))
		}
	}
	return all
}

func noLease(node string) warning.Warning {
	w := warning.NoLease.New("%s does not respond, and serves no clients", node)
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
		if mayBeKeepalived(st, name) {
			continue
		}
		v := st.Services[name]
		ownerless := Ownerless(st, name)
		if m == asLastNode && m.fences(st, v) { // no bucket is served, whoever owns it
			all = append(all, fenced(v))
			continue
		}
		if !ownerless.Empty() && v.OneActive() {
			all = append(all, noActiveNode(st, v, m))
		} else if !ownerless.Empty() {
			all = append(all, noOwner(name, ownerless.Len(), v.Map.Len()))
		}
		all = append(append(all, nodesWarnings(st, v)...), standbyWarning(st, v)...)
		closed := v.OneActive() && !role.MayBeActive(st, v.Map.At(0).Owner, name)
		hasFault := func(n cluster.Node) bool { return n.Cause(name).Row().Fault }
		switch {
		case st.RejectsFlows(name) && v.OneActive():
			all = append(all, warning.Refusing.Of(name, "%s is down: no node can serve it, so none is active", name))
		case st.RejectsFlows(name):
			all = append(all, refusing(name))
		case ownerless.Len() == v.Map.Len():
		case m.fences(st, v):
			all = append(all, fenced(v))
		case lacksEntry(v, entries):
			all = append(all, warning.NoEntry.Of(name, "%s is down: no node receives the frames to %s", name, v.Address.Addr()))
		case !faulty[name]: // the usual case
		case closed && stuck(st, name, hasFault):
			all = append(all, warning.NoReadyNode.Of(name, "%s is down: no node can serve it, so none is active", name))
		case stuck(st, name, func(n cluster.Node) bool { return n.Cause(name).Row().Fault && !n.PassesFallback(v) }):
			all = append(all, warning.NoReadyNode.Of(name, "%s is down: no node can serve it, so its clients go to failing nodes", name))
		case stuck(st, name, hasFault):
			all = append(all, warning.FallbackOnly.Of(name, "%s fails its health check on all nodes: its clients go to those that still respond", name))
		}
	}
	return namingIn(st, all)
}

// nodesWarnings say where a service's `nodes` do not mean what they say.
func nodesWarnings(st *cluster.State, v cluster.Service) (all []warning.Warning) {
	if stage, _ := cluster.MigrationIn(st, v.Name); len(v.Nodes) == 0 || stage != cluster.NoMigration {
		return nil
	}
	member := func(name string) bool { _, is := st.Nodes[name]; return is }
	if unknown := slices.DeleteFunc(slices.Clone(v.Nodes), member); len(unknown) > 0 {
		all = append(all, warning.UnknownNodes.Of(v.Name, "service %s: the cluster has no node %s, which its `nodes` name", v.Name, words.Some(unknown, 8)))
	}
	if slices.ContainsFunc(v.Nodes, func(name string) bool { return member(name) && st.Nodes[name].In() }) {
		return all
	}
	serving := slices.DeleteFunc(st.NodeNames(), func(name string) bool {
		return st.Nodes[name].Failed || !v.Map.Any(func(slot cluster.Slot) bool { return slot.Owner == name })
	})
	if len(serving) > 0 {
		all = append(all, warning.OutsideNodes.Of(v.Name, "service %s: none of its nodes is in, so its clients stay on %s", v.Name, words.Some(serving, 8)))
	}
	return all
}

func noOwner(service string, ownerless, buckets int) warning.Warning {
	if ownerless == buckets {
		return warning.NoOwner.Of(service, "%s is down: no node serves it", service)
	}
	return warning.NoOwner.Of(service, "%s is partly down: no node serves %.0f%% of its clients", service, max(percent(ownerless, buckets), 1))
}

func fenced(v cluster.Service) warning.Warning {
	return warning.Fenced.Of(v.Name, "%s is down: %s", v.Name, WhyFenced(v))
}

// closedTo warns of the services that a last node may not serve. The map of a node that stands by does not show that.
func closedTo(st *cluster.State, last string) (all []warning.Warning) {
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		if !asLastNode.fences(st, v) && !v.Allows(last) {
			all = append(all, warning.Fenced.Of(name, "%s is down: there is no quorum, and %s is not among its nodes", name, last))
		}
	}
	return all
}

// WhyFenced is the reason for a service of which Reporter.Fenced holds.
func WhyFenced(v cluster.Service) string {
	if v.NeedsQuorum() || v.OneActive() {
		return WhyNeedsQuorum(v) + ", and there is no quorum"
	}
	return WhyNeedsQuorum(v) + ", and most nodes are gone"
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
	return warning.Refusing.Of(service, "%s is down: no node can serve it, so new connections are refused", service)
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

// survives says what it means that this node serves all buckets by a claim.
func (m mode) survives(silent, survivor, served string) warning.Warning {
	does, missing := "serves", silent
	if served == api.ServedNone {
		does = "is"
	}
	if m == asLastNode {
		missing = "the quorum"
	}
	return warning.Survivor.New("%s %s alone, and nothing can be changed until %s is back", survivor, does, missing)
}

// peerSurvives leaves the verdict open: only the peer knows how its servers are.
func peerSurvives(peer string) warning.Warning {
	w := warning.Survivor.New("%s serves as the last node, and this one stands by", peer)
	w.Clients = warning.MaybeClients
	return w
}

// claimantMayFail leaves the verdict open, too. A beacon says neither which service fails, nor whether its check is wrong.
func claimantMayFail(peer string) warning.Warning {
	w := warning.ControlPathBlocked.New("it has a fault, too: `earshot status` there says whether clients are served").On(peer)
	w.Clients = warning.MaybeClients
	return w
}
