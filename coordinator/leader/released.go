package leader

import "earshot/raftstore/cluster"

// Spare reports false.
//
// Deprecated: A leader promises no lease (Q6).
func (l *Leader) Spare(cluster.Node) bool { return false }
