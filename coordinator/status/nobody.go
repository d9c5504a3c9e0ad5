package status

import (
	"maps"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// A claimant serves all buckets without a quorum. One that has heard neither a client nor its gateway may be the node
// that is cut off, while the others serve all clients. So its status says nothing about them.

// hearsNobody is the warning of such a node.
func (c Config) hearsNobody(st *cluster.State) warning.Warning {
	hears := "no peer and no client"
	if slices.ContainsFunc(st.Rivals(c.Name), func(n cluster.Node) bool { return c.Node.Hears(n.ServerID) }) {
		hears = "no client, and too few nodes for a quorum"
	}
	w := warning.Survivor.New("%s hears %s, so it may be cut off while other nodes serve", c.Name, hears)
	w.Clients = warning.MaybeClients
	w.Remedy = "Start the other nodes if they are down; otherwise run `earshot status` there, and check this node's switch port and VLAN. " +
		"If the other nodes are down, this one serves the first client that comes."
	return w
}

// cutOffMaybe concludes the status of such a node.
func (r Reporter) cutOffMaybe(s api.Status, st *cluster.State) api.Status {
	own := nodeWarnings([]string{r.Name}, r.own())
	s = conclude(s, slices.Insert(own, 0, r.hearsNobody(st)))
	s.Details = slices.DeleteFunc(s.Details, func(w warning.Warning) bool { return w.Is(warning.NodeFailed) })
	served := st.ServedAloneBy(r.Name)
	for i, v := range s.Services {
		why := r.Name + " does not serve it without a quorum, but other nodes may"
		if slices.Contains(served, v.Name) {
			why = "no client has reached " + r.Name + ", and other nodes may serve them"
		}
		s.Services[i].Verdict = api.Verdict{Served: api.ServedUnknown, Why: why}
	}
	s.Cluster.Served = api.ServedUnknown
	s.Cluster.HearsNobody = true
	return s
}

// ownPart leaves the other nodes and the cluster's warnings in a view as they were last known. This node's share stays,
// because its hooks may be what brings the clients.
func (o *Observer) ownPart(v event.View) event.View {
	logged := o.Store.Newest()
	self := v.Nodes[o.Name]
	v.Nodes = maps.Clone(logged.Nodes)
	v.Nodes[o.Name] = self
	v.Services = maps.Clone(v.Services)
	for name, s := range v.Services {
		shares := map[string]event.Share{}
		maps.Copy(shares, o.last.Services[name].Shares)
		shares[o.Name] = s.Shares[o.Name]
		s.Shares = shares
		v.Services[name] = s
	}
	own := nodeWarnings([]string{o.Name}, Reporter{Config: o.Config}.own())
	ofCluster := slices.DeleteFunc(slices.Clone(o.last.Details), func(w warning.Warning) bool { return w.Node != "" || w.Is(warning.Survivor) })
	v.Details = slices.Concat(ofCluster, []warning.Warning{o.hearsNobody(logged)}, own)
	v.HearsNobody = true
	return v
}

// gatewayTime is how long a claimant takes to hear its gateway: three steps of the segment test.
const gatewayTime = 600 * time.Millisecond

// awaitsClients reports that a claim is too young to say that it hears none. A last node hears its first ones only
// after it has begun.
func (o *Observer) awaitsClients(now, claimed time.Time) bool {
	return o.Node.HearsNobody() && now.Sub(claimed) < max(o.Timing.Lease, gatewayTime)
}

// HeardNobody reports whether the agent that last ran with this event history had that warning at its end.
func HeardNobody(history []event.Event) bool {
	for _, e := range slices.Backward(history) {
		switch {
		case e.Type == event.Start:
			return false
		case e.Code == warning.Survivor.Code:
			return e.Type == event.Warning
		}
	}
	return false
}
