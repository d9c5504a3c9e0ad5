// Package readiness knows which services this node can serve, with what weight, and under what load.
//
// It collects faults from the detectors and the health checks, and picks one for each service: see [Node.Faults]. The
// table in package cause says which fault comes first, and what becomes of the node's open flows. Each renewal of the
// lease carries the faults' sentences to the leader, which gives the service's buckets to other nodes. A change asks
// for a renewal at once. Readiness grants and ends no lease, so no mistake here lets two nodes serve one bucket.
//
//   - conditions.go keeps the detectors' faults and their hold-downs. not_ready.go merges them with the checks.
//   - cluster_checks.go runs the health checks that the cluster stores. trial.go tries a definition before a change.
//   - roles.go and database.go say what a check means with `active: one`. absence.go keeps a fault of the active node's
//     network from the leader for the service's grace (O9).
//   - weight.go, load.go and run_queue.go measure what the leader balances by.
//
// [Node.Run] has a goroutine for each set of health checks, and one for the weight. One mutex guards the conditions,
// and another one the cluster's checks. Nobody holds both.
//
// # Adding a detector
//
// A detector finds a fault that the health check cannot see. It never moves a bucket itself.
//
//  1. Give the fault a row in the table of raftstore/cause, at its place in the order. The row needs a new
//     [cause.Source], or a [cause.Ladder] if only clients can show the repair.
//  2. Give it a sentence, and teach [cause.Of] that sentence, because the log and the peers get only the text. The
//     previous release takes an unknown sentence for a lost link. Add the sentence to that package's testdata/released.txt.
//  3. Write a package below coordinator/readiness. After each look it calls [Node.Report] with all its faults,
//     or [Node.HoldDown] for a cause with a ladder. It reports a fault only if a ready peer is better off, and
//     otherwise warns: the last node must not give up. Each warning needs a row in coordinator/status/warning.
//  4. Give it the methods of the monitor interface in coordinator/detectors.go, and add it to the list there. The list
//     runs it under the supervisor, shows its warnings, and serves its requests from peers.
//  5. If it reads the machine, give coordinator.Config an interface for that. cmd/earshot/agent/kernel.go sets the real
//     one, and package sim a model.
//  6. Add the cause to [isAbsence] if an active node is to wait for its grace first, and to [Node.keepLogged] if a
//     restarted agent needs time to find the fault again.
//  7. Write its rules in its doc.go, add it to the table of detectors in docs/internals/protocol.md, and update the
//     manual's table of causes with `go test ./raftstore/cause -update`.
package readiness
