// Package coordinator is one node's part in the cluster. It only wires: each part of the protocol is a package below
// it, which declares the few methods that it calls of other parts, and explains its own rules.
//
// newThisNode in this_node.go creates the parts in this order:
//
//   - protocol.ProgressBoard knows which map each node's kernel has.
//   - lease.Voter answers leaders that ask whether they still lead.
//   - leader.Leader grants leases, declares nodes dead and moves buckets, while this node leads.
//   - leader.Client asks the leader, which may be this node, and asks again while no node leads.
//   - lease.Holder renews this node's lease, and puts it into the kernel.
//   - readiness.Node knows which services this node can serve.
//   - beacon.Bus carries signed messages over the clients' network (beacons.go).
//   - successor.Successor keeps SYNs for the failover of other nodes.
//   - handoff.Node brings the newest map into the kernel, so that a move breaks no flow.
//   - The detectors look for faults that a health check cannot see (detectors.go).
//   - survivor.Survivor serves for all when this node has lost its peers (survival.go).
//   - promise.Exchange renews the lease by beacons while no leader does (promises.go).
//   - The watchers of package machine warn of the disk, of resources and of other clusters.
//
// A part that needs a later part gets thisNode, or a closure over it. thisNode is complete before anything runs.
// [New] adds what operators use: the status, the events and hooks, the control socket and the web pages. A witness has
// no kernel, no detector and no promises. Its bus hears nobody, and its survivor does nothing.
//
// [Coordinator.Run] starts all parts, and waits for their end. The parts that keep two nodes from serving one bucket
// run directly, so a panic there ends the agent, and the kernel lets the lease expire. Detectors, watchers and pages
// run under package supervisor, which starts them again. leave.go and retire.go order the steps before the agent ends.
//
// Whoever has a lock takes no other lock, with these exceptions: the holder keeps its lock over Kernel.Lease, the
// voter over Store.Term, the leader's lease table over Store.State, the survivor while it reads beacons, and the bus
// while its handlers run. None of these calls waits.
//
// # The path of a renewal
//
// Raft's heartbeat arrives in heartbeats.go. The holder then asks for a lease, and thisNode.Renewal says what the
// request contains. The leader waits until a majority has confirmed it, and notes the lease. The next heartbeat brings
// the grant to the holder. Without heartbeats, the holder sends its request through leader.Client to the leader's
// [Coordinator.PeerAPI], and the leader asks the voters. The first lease after an election goes that way, and so do all
// leases of 0.1.0.
//
// An operator's command, such as `earshot out`, goes from api.Client over the control socket to package handlers, and
// from there through leader.Client into the log.
//
// # Large maps
//
// A service has up to 65,536 buckets, and each log entry makes a new map. So the work for an entry must not grow with
// the number of buckets:
//
//   - cluster.Map keeps runs of equal slots, and sets of buckets are bits. Code goes through a map by runs, and keeps
//     its notes by sets of buckets.
//   - A large map moves in steps, each of which a kernel installs in a quarter of a lease. The leader makes the next
//     step when all nodes have the last one, so a death need not wait for a large step. Only the first buckets of a new
//     cluster are dealt at once, when its founders have joined. Nodes that join later share one plan, when the joins
//     have stopped.
//   - Another hash changes all buckets at once, which can take seconds. Meanwhile the node goes on under its old map
//     (P3), and reports to the leader how much it is writing (P5).
//   - Only services whose buckets have changed are written to the kernel.
//   - A comparison with the kernel reads rules and sets only if another process has changed any.
package coordinator
