package services

import (
	"cmp"
	"slices"
	"time"

	"earshot/raftstore/cluster"
)

// filled returns the services of a file or a command with the keys that they leave to the cluster. A service that exists
// keeps its stored values, and a new one gets the defaults.
func filled(st *cluster.State, file []cluster.Definition) []cluster.Definition {
	all := slices.Clone(file)
	keepStoredShared(st, all)
	for i, d := range all {
		have, known := st.Services[d.Name]
		if known {
			d = d.Keeping(have.Definition)
			d.Managed, d.QuorumLoss = have.Managed, cmp.Or(d.QuorumLoss, have.QuorumLoss)
		} else {
			d.Implied, d.QuorumLoss = nil, cmp.Or(d.QuorumLoss, cluster.KeyOf("quorum_loss").DefaultFor(d))
		}
		d.OnFail = cmp.Or(d.OnFail, defaultOnFail(have.OnFail))
		d.MAC = keptMAC(d, have.MAC)
		d.Grace = graceOf(st, d)
		if lead, follows := st.Services[d.Follows]; follows { // as the state will have it
			d = d.WithRoleOf(lead.Definition)
		}
		all[i] = d
	}
	return all
}

// defaultOnFail is the on_fail of a service whose file has none; have is the value that the cluster stores. A service keeps
// drain, which an early release has stored without that key.
func defaultOnFail(have string) string {
	if have == cluster.OnFailDrain {
		return have
	}
	return cluster.OnFailMoveUDP
}

// graceOf is the grace that the cluster stores for a service. Without the key, a service keeps its grace.
func graceOf(st *cluster.State, d cluster.Definition) time.Duration {
	have, known := st.Services[d.Name]
	switch {
	case d.Grace != 0, d.OneActive() && d.RoleBy == "":
		return max(d.Grace, 0)
	case known && have.OneActive() == d.OneActive():
		return have.Grace
	case d.OneActive():
		return cluster.ActiveGrace
	}
	return cluster.DefaultGrace
}
