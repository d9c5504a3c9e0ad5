package services

import "earshot/raftstore/cluster"

// knowsMoveUDP is the format of the first version that knows on_fail: move_udp.
const knowsMoveUDP = 6

// defaultOnFail is the on_fail of a service whose file has none; have is the value that the cluster stores. Both drain
// and move_udp were the default of some version, so a service keeps them. Any other gets move_udp, unless a node has an
// older version: its file would mean drain, and it would warn of the difference.
func defaultOnFail(st *cluster.State, have string) string {
	if have == cluster.OnFailDrain || have == cluster.OnFailMoveUDP {
		return have
	}
	for _, n := range st.Nodes {
		if n.Reads < knowsMoveUDP {
			return cluster.OnFailDrain
		}
	}
	return cluster.OnFailMoveUDP
}
