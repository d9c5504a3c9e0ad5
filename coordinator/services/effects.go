package services

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/services/cleartext"
	"earshot/internal/text/words"
	"earshot/raftstore/cluster"
)

// withEffects describes a plan by what it does to clients, which is not always what it stores. moving names the
// services whose buckets are handed over.
func withEffects(st, after *cluster.State, p api.ApplyPlan, moving []string) api.ApplyPlan {
	was, is := st.InEffect(), after.InEffect()
	var names []string
	listed := map[string]bool{}
	for _, c := range p.Changes {
		names = append(names, c.Service)
		listed[c.Service] = true
	}
	names = append(names, slices.DeleteFunc(after.ServiceNames(), func(name string) bool { return listed[name] })...)
	addresses := after.Addresses()
	p.Services = []api.ServiceChange{}
	p.Effects = nil
	for _, name := range names {
		effect := cluster.ServiceChange{Service: name}
		shown := api.ServiceChange{Name: name, Change: api.ChangeChanged}
		var from, to []cluster.Field
		if d, known := was[name]; known {
			effect.Was = &d
			effect.Seed = st.Services[name].Seed
			from = d.Fields()
		} else {
			shown.Change = api.ChangeNew
		}
		if d, stays := is[name]; stays {
			effect.Definition = &d
			to = d.Fields()
		} else {
			shown.Change = api.ChangeRemoved
		}
		shown.Keys = changedKeys(from, to)
		if seed := after.Services[name].Seed; shown.Change == api.ChangeChanged && seed != effect.Seed {
			effect.Reseed = seed
			shown.Keys = append(shown.Keys, api.KeyChange{Key: "seed", From: fmt.Sprint(effect.Seed), To: fmt.Sprint(seed)})
		}
		if len(shown.Keys) > 0 {
			shown.Keys = slices.DeleteFunc(shown.Keys, func(k api.KeyChange) bool {
				return !cluster.KeyOf(k.Key).Applies(*cmp.Or(effect.Definition, effect.Was))
			})
			shown.Notes = slices.Concat(keyNotes(effect), absentNotes(st, effect), addressNotes(st, after, addresses, effect, moving))
			p.Services = append(p.Services, shown)
			p.Effects = append(p.Effects, effect)
		}
	}
	return p
}

// keyNotes say what a change leaves unchecked, and which of its keys have no effect.
func keyNotes(c cluster.ServiceChange) (notes []string) {
	d, was := c.Definition, cmp.Or(c.Was, &cluster.Definition{})
	if d == nil {
		return nil
	}
	if !d.Checked() && (c.Was == nil || was.Checked()) {
		notes = append(notes, "it has no health check: a node whose server fails keeps its clients")
	}
	for _, key := range []string{"fallback", "local_clients"} {
		if k := cluster.KeyOf(key); k.Applies(*d) && !d.Checked() && k.Of(*d) == k.Other && (k.Of(*was) != k.Other || was.Checked()) {
			notes = append(notes, fmt.Sprintf("%s: %s has no effect without a health check", key, k.Other))
		}
	}
	return notes
}

// absentNotes name the nodes that miss a change which is to end their takeovers. They go by the former definition.
func absentNotes(st *cluster.State, c cluster.ServiceChange) (notes []string) {
	if c.Was == nil || c.Was.NeedsQuorum() {
		return nil
	}
	d := c.Definition
	endsLastNode := d != nil && st.HasLastNode() && c.Was.QuorumLoss == cluster.QuorumLossLastNode && d.QuorumLoss != c.Was.QuorumLoss
	endsForAll := d == nil || d.NeedsQuorum() || endsLastNode
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		ends := endsForAll || c.Was.Allows(name) && !d.Allows(name)
		absent := n.Failed || n.Restarting()
		if ends && absent && !n.Witness {
			notes = append(notes, name+" misses this change, and may still take over until it has reached the cluster or its data_dir is empty")
		}
	}
	return notes
}

// addressNotes say what a change means for other services.
func addressNotes(st, after *cluster.State, addresses map[netip.Addr][]cluster.Service, c cluster.ServiceChange, moving []string) (notes []string) {
	v, stays := after.Services[c.Service]
	address := cmp.Or(c.Definition, c.Was).Address.Addr()
	there := addresses[address]
	if len(there) > 0 && there[0].Name != c.Service && slices.Contains(moving, there[0].Name) {
		notes = append(notes, fmt.Sprintf("%s decides about the ports that no service names, so its clients are spread anew; open connections stay on their nodes", there[0].Name))
	}
	if !stays {
		return notes
	}
	var with, apart []string
	for _, other := range there {
		before := c.Was != nil && plan.Together(st.Services[c.Service], st.Services[other.Name])
		switch now := plan.Together(v, other); {
		case other.Name == v.Name:
		case now && !before:
			with = append(with, other.Name)
		case !now && (before || c.Was == nil && other.Hash == v.Hash):
			apart = append(apart, other.Name)
		}
	}
	if len(with) > 0 && !v.Hash.SourcePort() {
		notes = append(notes, "a client gets the same node as for "+words.Some(with, 8))
	}
	if len(apart) > 0 && !v.Hash.SourcePort() {
		notes = append(notes, "a client may get another node than for "+words.Some(apart, 8))
	}
	if c.Was == nil && len(st.At(address)) == 0 && !v.Relay.On() {
		for _, name := range st.ServiceNames() {
			other := st.Services[name]
			hasOwnReason := other.OneActive() || cleartext.At(other.Ports) != ""
			if other.Interface == v.Interface && other.MACMode == cluster.MACModeUnicast && !hasOwnReason {
				return append(notes, fmt.Sprintf("%s on the same network has mac_mode: unicast; if the network needs that, no client reaches this address", name))
			}
		}
	}
	return notes
}
