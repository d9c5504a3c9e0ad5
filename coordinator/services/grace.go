package services

import (
	"time"

	"earshot/raftstore/cluster"
)

// graceOf is the grace that the cluster stores for a service of a file or a command. Without the key, a service keeps
// its grace. A new one gets the default, unless a node is too old for it.
func graceOf(st *cluster.State, d cluster.Definition) time.Duration {
	have, known := st.Services[d.Name]
	usual := cluster.Command{Define: &cluster.Define{Definition: cluster.Definition{Grace: cluster.DefaultGrace}}}
	switch {
	case d.Grace != 0, d.OneActive() && (!have.OneActive() || d.RoleBy == ""):
		return max(d.Grace, 0)
	case known && have.OneActive() == d.OneActive():
		return have.Grace
	case st.CheckReadable(usual, nil) != nil:
		return 0
	}
	return cluster.DefaultGrace
}
