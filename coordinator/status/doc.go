// Package status puts together what operators see of the cluster.
//
// A [Reporter] builds the status on demand: it asks the leader, and reports what this node knows if none responds.
// status.go, service.go and active.go describe nodes and services, warnings.go and votes.go derive warnings from the
// state, and outlook.go explains a missing leader. verdict.go decides from all that whether clients are served.
//
// An [Observer] is one goroutine that compares this node's view of the cluster with the last one, and publishes the
// differences as events. Only its counts have a mutex.
//
// A node serves by a leader's lease, by its peers' promises while no leader renews leases, or by a claim, which is a
// takeover without a quorum. See [mode].
package status
