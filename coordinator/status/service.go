package status

import (
	"fmt"
	"net/netip"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/handoff"
	"earshot/hashmode"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

func (f facts) service(name string) api.ServiceStatus {
	v := f.state.Services[name]
	s := api.ServiceStatus{
		Name: name, Address: v.Address.Addr().String(), MAC: v.MAC, Hash: string(v.Hash), Prefix: v.Prefix,
		Buckets: v.Map.Len(), Seed: v.Seed, Ports: append([]string{}, v.Ports...), Nodes: []api.ShareStatus{},
		Balance: cluster.BalanceEven, Refuses: f.state.RejectsFlows(name), Ownerless: Ownerless(f.state, name).String(),
	}
	s.MACMode = v.MACMode
	s.LastClientMS = f.lastClient(name).Milliseconds()
	s.ServedAlone = servedAlone(f.state, v)
	s.Entry = f.entries[v.Address.Addr()]
	if f.mode.fences(f.state, v) || lacksEntry(v, f.entries) { // the map does not show that
		s.Ownerless = everyBucket(s.Buckets).String()
	}
	if v.Balance != "" {
		s.Balance = v.Balance
	}
	shares := handoff.Shares(v.Map, f.progress)
	for _, node := range f.state.NodeNames() {
		s.Nodes = append(s.Nodes, f.share(v, node, shares[node]))
	}
	if v.OneActive() {
		return f.withRoles(v, s)
	}
	return s
}

// lastClient is the age of the newest served flow on any node, or 0.
func (f facts) lastClient(service string) (age time.Duration) {
	for _, flows := range f.flows {
		if one := flows[service].LastClient; one > 0 && (age == 0 || one < age) {
			age = one
		}
	}
	return age
}

// share is a node's part of a service.
func (f facts) share(v cluster.Service, node string, share handoff.Share) api.ShareStatus {
	n := f.state.Nodes[node]
	flows := f.flows[node][v.Name]
	own := share[handoff.Own].Union(share[handoff.TakenOver]).Union(share[handoff.TakingOver])
	pinned := hashmode.Set{}
	for run := range v.Map.Of(own) {
		if run.Pin == node {
			pinned.AddRange(run.First, run.Last)
		}
	}
	s := api.ShareStatus{
		Name: node, Own: own.String(), Inherit: share[handoff.TakenOver].String(), Waiting: share[handoff.TakingOver].String(),
		Drain: share[handoff.Draining].String(), Pinned: pinned.String(), Unfit: n.NotReady[v.Name], Flows: flows.Active,
		Closing: flows.Closing, OldestMS: flows.Oldest.Milliseconds(), DrainLeftMS: flows.DrainLeft.Milliseconds(),
		Traffic: flows.Traffic, Handshakes: flows.Handshakes, PassesFallback: n.PassesFallback(v), Cause: n.Cause(v.Name).Row().Code,
	}
	if since := f.downSince(n); !since.IsZero() && s.Drain != "" {
		s.DrainLeftMS = max(v.Grace-f.now.Sub(since), 0).Milliseconds()
	}
	counts, asked := f.flows[node]
	mayHaveFlows := !n.Witness && (!n.Failed || s.Drain != "")
	if counts == nil && (asked || f.flows != nil && mayHaveFlows) {
		s.Uncounted = true
	}
	if n.Cause(v.Name) == cause.NotInNodes { // that is no fault; Why has the reason
		s.Unfit = ""
	}
	service := "" // the node as a whole is on probation, or only with this service
	if _, notReady := n.NotReady[v.Name]; notReady {
		service = v.Name
	}
	s.HeldUntil, s.HeldMS = f.probation(node, service)
	if n.In() && service != "" && f.nodes[node].HeldDown[service] > 0 {
		s.Why = fmt.Sprintf("it cannot serve: %s. After a repair, `earshot in %s` ends this hold-down", n.NotReady[service], node)
	} else if s.Own == "" {
		s.Why = whyNone(n, v.Name, s.HeldUntil != "")
	}
	return s
}

// Ownerless are the buckets of a service that no node serves.
func Ownerless(st *cluster.State, service string) hashmode.Set {
	set := hashmode.Set{}
	for run := range st.Services[service].Map.Runs() {
		if n, known := st.Nodes[run.Owner]; !known || n.Failed {
			set.AddRange(run.First, run.Last)
		}
	}
	return set
}

// lacksEntry reports that no node receives the frames of a unicast service.
func lacksEntry(v cluster.Service, entries map[netip.Addr]string) bool {
	return v.Relay.Unicast && entries[v.Address.Addr()] == ""
}

func everyBucket(buckets int) hashmode.Set {
	if buckets <= 0 {
		return hashmode.Set{}
	}
	return hashmode.Range(0, hashmode.Bucket(buckets-1))
}

// whyNone says why a node gets no buckets of a service; "" if it may get some.
func whyNone(n cluster.Node, service string, onProbation bool) string {
	why, notReady := n.NotReady[service]
	switch {
	case n.Witness:
		return "a witness serves no clients"
	case cluster.IsAway(n):
		return "it is stopped"
	case n.Failed:
		return "it has failed"
	case n.Out:
		return "it is out"
	case n.Cause(service) == cause.NotInNodes:
		return why
	case notReady && onProbation:
		return fmt.Sprintf("it can serve again after %s of this service (%s)", recentFailures(n.Failures[service]), why)
	case notReady:
		return "it cannot serve: " + why
	case n.Restarting():
		return "it is restarting"
	case n.OnProbation && n.Failures[""] == 0:
		return "it has just joined"
	case n.OnProbation:
		return "it came back after " + recentFailures(n.Failures[""])
	case n.Weight == 0:
		return "its weight is 0, and other nodes can serve"
	}
	return ""
}

func recentFailures(n int) string {
	if n == 1 {
		return "a recent failure"
	}
	return fmt.Sprintf("%d recent failures", n)
}
