// Package plan decides which node should own which bucket, and which servers vote. The leader commits its results.
//
//   - [Plan] gives each node its share of the buckets, by weight. [AfterDeath] gives a dead node's buckets to others.
//   - [LoadMoves] moves single buckets from busy nodes to idle ones.
//   - [Damping] and [MoveBudget] limit how fast buckets move.
//   - [EnterClaim] makes the commands that put a takeover without a quorum, a claim, into the log.
//   - [BesideOthers], [KeepAddresses] and [ComesBack] say what a new service needs.
//   - [NextVoterChange] moves votes from dead nodes to living ones.
//
// The functions are pure: the same arguments give the same plan on every node, and callers pass the time. There are no
// goroutines and no locks. A plan is made from one state, and is valid only while the cluster has that state (P15).
//
// # P36: While all nodes fail their checks, the shares stay even
//
// Without this rule, an overload makes the nodes fail their checks one after another. Each gives its buckets to those
// that still pass, so the last one keeps all clients, even if its server then dies.
//
// So while no node passes, the plan evens out the shares among the nodes of the best rank: those that pass the fallback
// check, or else all that can respond. Without a fallback check, a node whose server is alive reports that it passes
// one. So a leader of any release prefers a slow server to a dead one.
//
// Nothing is evened out while clients are refused (`fallback: refuse`), or towards a node that is stopping. See
// [evensOut].
//
// # P37: The services of one address keep a client on one node
//
// Without this rule, a client's IKE reaches n1 and its ESP reaches n2, which has no key for it. One map for all
// services would prevent that, but then a failed check of one service would move them all.
//
// So each service has its own map, and services with the same address, hash, seed and number of buckets are planned
// together. The service with the most nodes is planned as if it were alone. The others give each bucket to the same
// node, if that node is ready for both. See [planTogether].
//
//   - A pin moves the client in all these services, unless several have pins.
//   - A service with `balance: load` or `move_when: idle` moves its buckets by its own rules. It follows no other, but
//     others follow it.
//   - A new service gets the seed of its address, and `earshot service add` gives it the same number of buckets.
//
// One service of an address, the main service, also decides about ping and the ports that none names. At first it is
// the oldest. Another takes over if it is removed, or no node can serve it. See [NewMains].
//
// # G5: A node that returns gets its own buckets back
//
// Without this rule, n2 is paused for a second and declared dead. It returns within its grace, with its connections
// intact, and gets an arbitrary share. Its clients stay with other servers, and its old buckets drain for as long as
// those connections last.
//
// So a bucket of a service with a grace remembers its home: the node that had to give it up. When that node is short of
// buckets, the plan returns these first. Shares are rounded as if all buckets were at home, so the node gets exactly
// the share that it had. See [servicePlan.collectExcess] and [servicePlan.haveAtHome].
//
// # Votes
//
// An even number of voters tolerates no more failures than one voter less. So the plan aims at an odd number, up to
// five. It names one change at a time, in this order:
//
//  1. A Raft server that belongs to no node is removed.
//  2. A voter that has been dead for 200 leases, and at least a minute, loses its vote. One that was taken out loses it
//     as soon as it is dead and replies to no heartbeat, if the ready voters are a majority without it.
//  3. Ready nodes get votes, so that the number is odd. Two votes are given right after each other.
//  4. Of three or more nodes, a leader that is out passes the only vote to a node that is in. It does not while a disk
//     is slow, because the election would outlast the leases.
//  5. If the number is even, one voter loses its vote: a dead one, one that is out, or the last by name. The leader
//     keeps its vote.
//
// So nodes that are taken out and switched off one after another leave their votes behind. A node that is only stopped
// keeps its vote for that minute, unless it is the sole voter. So any majority can start a site that was shut down
// within that time.
//
// A cluster that has shrunk to one vote depends on that node's disk, and the status warns of it. If the disk is lost,
// nothing can be changed until `earshot recover`.
//
// # Large maps
//
// A service has up to 65,536 buckets, and each log entry makes a new map. So the work for one entry must not grow with
// the buckets:
//
//   - [cluster.Map] keeps runs of equal slots, and sets of buckets are bits. Code that looks at a map goes by runs, not
//     by buckets. What a node notes of buckets, it notes of sets of them.
//   - A large map moves in steps, each of which a kernel installs in a quarter of a lease (see [step]). The leader
//     plans the next step when all nodes have the last one, so a death never waits for a large step.
//   - Only the buckets of a claim move at once, and the first ones of a new cluster, when its founders have joined.
//     Nodes that join later share one plan, when the joins have stopped.
//   - Another hash changes all buckets at once, which can take seconds. Meanwhile a node goes on under its old map
//     (P3), and reports to the leader how much it is writing (P5).
//   - A node writes only the services whose buckets have changed. It reads its rules and sets back only if another
//     process has changed any.
package plan
