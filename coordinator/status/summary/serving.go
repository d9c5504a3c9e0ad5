package summary

import (
	"cmp"
	"slices"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// WhyNotServing says what keeps a node from its part in one of its services. It is empty if the node serves all of them,
// or stands by ready.
func WhyNotServing(s api.Status, node string) string {
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node })
	switch {
	case i < 0:
		return "it is no member"
	case !s.Cluster.Quorum && s.Cluster.Survivor != node:
		return "there is no quorum"
	case s.Nodes[i].State != api.StateIn:
		return "it is " + s.Nodes[i].State
	case s.Nodes[i].Restarting:
		return "it is restarting"
	case !s.Nodes[i].Alive:
		return "it has no lease"
	}
	for _, v := range s.Services {
		if why := whyNoPart(s, v, ShareOf(v, node)); why != "" && s.Nodes[i].Role != api.RoleWitness {
			return v.Name + ": " + why
		}
	}
	return ""
}

func whyNoPart(s api.Status, v api.ServiceStatus, share api.ShareStatus) string {
	isActiveDatabase := func(o api.ServiceStatus) bool {
		return o.RoleBy == cluster.RoleByDatabase && o.ActiveNode == share.Name
	}
	failsAsPrimary := v.RoleBy == cluster.RoleByDatabase && v.Active == "" && slices.ContainsFunc(s.Services, isActiveDatabase)
	switch {
	case share.Cause == cause.NotInNodes.Row().Code, share.Unfit == cause.ReplicaText, failsAsPrimary:
		return ""
	case share.Unfit != "":
		return share.Unfit
	case v.Active != "" && share.Role != api.RoleActive && share.Role != api.RoleStandby:
		return cmp.Or(share.Why, "it is "+share.Role)
	case v.Active != "":
		return ""
	case share.Own == "" && isDueAShare(s, v, share.Name), share.Own != "" && share.Own == share.Waiting:
		return cmp.Or(share.Why, "it has no clients yet")
	}
	return ""
}

// isDueAShare reports whether a node's weight is worth one of the buckets that are not pinned.
func isDueAShare(s api.Status, v api.ServiceStatus, node string) bool {
	free, own, all := v.Buckets, 0, 0
	for _, n := range s.Nodes {
		pinned, _ := hashmode.ParseSet(ShareOf(v, n.Name).Pinned, v.Buckets) // none is the empty set
		free, all = free-pinned.Len(), all+n.Weight
		if n.Name == node {
			own = n.Weight
		}
	}
	return own > 0 && free*own >= all
}
