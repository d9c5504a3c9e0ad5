package plan

import "earshot/raftstore/cluster"

// These are for the tests that use coordtest, which imports this package.

var (
	AssignLoad = assignLoad
	AtOnce     = bucketsPerStep
)

// Receivers lists the nodes that share the buckets of a service.
func Receivers(st *cluster.State, service string) []string { return receivers(st, takers(st, service)) }
