package status

import "earshot/coordinator/api"

// restartWarnings name the nodes whose agents restart. Nobody can tell whether such a machine still
// runs, so the cluster must not count as healthy. They are no events: a restart is routine.
func restartWarnings(nodes []api.NodeStatus) []string {
	var all []string
	for _, n := range nodes {
		if n.Restarting && n.State != api.StateFailed && n.Role != api.RoleWitness {
			all = append(all, n.Name+": its agent is restarting: if the machine is down, there is no failover before `restart_lease` ends")
		}
	}
	return all
}
