// Package promise renews a node's lease while no leader does.
//
// Without it, an election, a hung disk or a firewall between the nodes would end all leases, although every node could
// serve. So the voters stand in for the leader: each promises a node not to store that node's death for the length of
// one lease, L. With the promises of a majority, the node serves on. Requests and promises travel in the beacons on the
// clients' network, so they need neither TCP nor a disk. The map stands still meanwhile.
//
// # Why promises are safe
//
// Invariant I1 says that two nodes never open flows in one bucket at the same time, and I8 says the like of an active
// node. Another node opens a bucket of n2 in only two cases: n2 has released it (P13), or a committed entry declares n2
// dead or replaces it.
//
// A majority of n2's voters has no such entry, and has promised to store none before n2's lease ends. Each commit needs
// one of these voters. That also holds if the voters change: Raft changes one at a time, so the first change needs one
// of them, and that entry waits, too. Nothing is assumed about the network.
//
// A model in the tests searches all orders of these steps, with the product's own decisions.
//
// # Parts
//
// An [Exchange] both asks and promises. decide.go has its pure decisions, step.go collects their facts and acts, and
// request.go counts the promises. Raft's log in package raftstore keeps the promises, by the decisions of package
// pledge.
//
// [Exchange.Run] is the only goroutine, and sleeps while the leader renews the lease. [Exchange.Hear] runs in the
// goroutine that reads the beacons. One mutex guards what both use.
//
// The messages also report the end of a pair of nodes (S23). Services that need a quorum close under a promised lease
// (Q7).
//
// Limits: a witness sends no beacons, so it gives no promises. While the nodes serve without TCP, new UDP flows are
// dropped in buckets that were draining.
//
// # Q1: A lease needs the promises of a majority
//
// A link may carry only one direction. A node that hears all its peers may be unheard, and be declared dead. So to hear
// beacons proves nothing.
//
// A node with less than L/2 of its last grant left sends a request about every L/6, and faster when its lease is about
// to end. Each request has a random number, which a promise repeats. With the promises of a majority of the voters, the
// node takes a lease that counts from that request (P1).
//
// A promise also counts for earlier requests with the same terms. Otherwise voters that reply in turns would never make
// a majority. See [notePromises].
//
// # Q2: A voter's log keeps its promises
//
// A voter promises n2 a lease. A leader is elected, and declares n2 dead at once. If the voter stored that entry,
// another node would serve n2's buckets beside it.
//
// So the voter's log delays these writes until the promise ends, after 1.02 of that node's leases:
//
//   - an entry that declares the node dead, or replaces it;
//   - any change of the voters, and the truncation of such a change;
//   - a command that the voter cannot read.
//
// While a write waits, the voter gives the nodes concerned no new promise. Every leader needs the voters' logs, so the
// rule binds each leader.
//
// # Q3: A voter promises only what its whole log agrees with
//
// Node n2 was declared dead and has missed that entry. With promises, it would serve by its old map.
//
// So a voter promises only if its whole log, with the entries that are not committed yet, agrees with the request. The
// log must have the node alive, with the same server id, the same last death or return, and the same voters. The lease
// in the log must be at least as long as the requested one.
//
// # Q4: A voter that starts has promised all nodes
//
// Promises are not on disk. A voter promises, restarts, and could store the node's death while that node's lease still
// runs.
//
// So a voter that starts acts as if it had just given each node a promise. Only a voter with a new disk need not.
//
// # Q5: A node that starts needs a good map
//
// A node has released a bucket, and reboots. Without a leader it does not learn which entries are committed, so its map
// may be older than that release. The same holds for a majority that boots from backups, and whose nodes promise each
// other.
//
// So an agent without a leader applies its log as far as a peer's beacons say that the peer has. Until a lease has
// confirmed its map:
//
//   - it asks only when its kernel has the last change in its own log ([requester.mayAsk]);
//   - it counts no promise of a voter with a newer state ([request.counts]);
//   - it takes no lease while it hears any peer with a newer state ([request.outdatedBy]).
//
// Limit: if all of three or more nodes boot while TCP between them is blocked, none knows how much of the log is
// committed, so none serves.
//
// # Q6: A failover is better than a promise
//
// A node's firewall drops all input. Its beacons pass that firewall, so promises would keep it serving nobody, and
// would delay its death in the log.
//
// So a voter promises only while it lacks the leader's grants itself. With a single voter, nobody asks or promises,
// because that voter is a quorum and can fail over. See [givesPromises].
package promise
