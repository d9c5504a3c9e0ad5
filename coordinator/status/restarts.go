package status

import (
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// restartWarnings name the nodes whose agents restart. Nobody can tell whether such a machine still
// runs, so the cluster must not count as healthy. They are no events: a restart is routine.
func restartWarnings(nodes []api.NodeStatus) []string {
	var all []string
	for _, n := range nodes {
		if n.Restarting && !n.Gone() && n.Role != api.RoleWitness {
			all = append(all, n.Name+": its agent is restarting: if the machine is down, there is no failover before `restart_lease` ends")
		}
	}
	return all
}

// stopWarnings name the nodes that were stopped, because somebody may have forgotten one. They are no events
// either: a reboot is routine.
func stopWarnings(nodes []api.NodeStatus) []string {
	var voters, living int
	for _, n := range nodes {
		if n.Voter {
			voters++
		}
		if n.Voter && !n.Gone() {
			living++
		}
	}
	var all []string
	for _, n := range nodes {
		if n.State != api.StateStopped {
			continue
		}
		warning := n.Name + ": it was shut down or stopped, and rejoins when it starts"
		if n.Voter && cluster.ToleratedFailures(voters, living) <= 0 {
			warning += "; until then, the quorum needs all other voters"
		}
		all = append(all, warning)
	}
	return all
}
