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
//   - clustermac.Watch changes an address to unicast if its cluster MAC does not work (detectors.go).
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
// [Coordinator.PeerAPI], and the leader asks the voters. The first lease after an election goes that way.
//
// An operator's command, such as `earshot out`, goes from api.Client over the control socket to package server, and
// from there through leader.Client into the log.
//
// # The path of a failover
//
// The leader's loop finds an expired lease in leader/deaths.go. Package plan chooses the new owners, and the leader
// commits them with the death in one cluster.NodeDead. On each node, the applier of package handoff writes the new map
// into the kernel. Package successor then lets the SYNs pass that it has kept. When the grace is over, each new owner
// has the dead node's drain ended (handoff/grace.go), and the dead node's clients are reset.
//
// # The end of an agent
//
// The agent asks systemd why it ends. For a restart, [Coordinator.Leave] takes a restart lease, and no bucket moves.
// For a stop, [Coordinator.Stop] gives the buckets away first, and leaves the open connections to the kernel under a
// restart lease. Neither a stop nor a shutdown counts as a failure of the node.
//
// At a shutdown, [Coordinator.Retire] gives the buckets away, waits for the servers' requests, and then resets the
// connections that are left in those buckets. The wait ends after [LongestDrain], or the service's `drain`:
//
//   - A TCP connection counts as a request while data is under way, while the client has spoken last, and for 5 s after
//     its last data. So idle keep-alive connections do not hold up a reboot, except a container's, whose sockets the
//     agent cannot see.
//   - The kernel records these times in ticks of 1 to 10 ms. A request in the same tick as the previous reply looks
//     answered.
//   - UDP flows count until the service has had no packet on this node for 5 s.
//
// Without a quorum no bucket moves, and the agent resets nothing. The node still waits for its requests, but
// connections that begin after the last of them are lost. The last node that can serve does not wait for requests.
package coordinator
