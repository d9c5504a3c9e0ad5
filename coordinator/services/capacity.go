package services

import (
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// overCapacity returns the refusal of a plan that would leave the cluster with too many services. It has no changes:
// working out their effects would take long, and nobody would read them.
func overCapacity(st *cluster.State, changes []cluster.ServiceChange) (_ api.ApplyPlan, refused bool) {
	want := len(st.Services)
	for _, c := range changes {
		switch {
		case c.Was == nil:
			want++
		case c.Definition == nil:
			want--
		}
	}
	err := cluster.CheckCapacity(len(st.Services), want)
	if err == nil {
		return api.ApplyPlan{}, false
	}
	p := planChanges(st, nil, nil)
	p.Refused, p.Hint = err.Error(), cluster.CapacityHint
	return p, true
}
