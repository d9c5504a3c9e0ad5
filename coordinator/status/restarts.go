package status

import (
	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// restartWarnings name the nodes whose agents restart. Nobody can tell whether such a machine still
// runs, so the cluster must not count as healthy. They are no events: a restart is routine.
func restartWarnings(nodes []api.NodeStatus) []warning.Warning {
	var all []warning.Warning
	for _, n := range nodes {
		if n.Restarting && !n.Gone() && n.Role != api.RoleWitness {
			all = append(all, warning.Restarting.New("its agent is restarting: if the machine is down, there is no failover before `restart_lease` ends").On(n.Name))
		}
	}
	return all
}

// stopWarnings name the nodes that were stopped, because somebody may have forgotten one. They are no events
// either: a reboot is routine.
func stopWarnings(nodes []api.NodeStatus) []warning.Warning {
	var voters, living int
	for _, n := range nodes {
		if n.Voter {
			voters++
		}
		if n.Voter && !n.Gone() {
			living++
		}
	}
	var all []warning.Warning
	for _, n := range nodes {
		if n.State != api.StateStopped {
			continue
		}
		text := "it was shut down or stopped, and rejoins when it starts"
		if n.Voter && cluster.ToleratedFailures(voters, living) <= 0 {
			text += "; until then, one more failure ends the quorum"
		}
		all = append(all, warning.NodeStopped.New("%s", text).On(n.Name))
	}
	return all
}
