// Package role decides which node may be the active node of a service with `role_by`.
//
// The incumbent is the node that has the role in the log, and its tenure is the index of the move that gave it the
// role. With `role_by: earshot` or `hook`, Earshot decides the role. With `role_by: database`, the database does: each
// node's health check answers primary, replica or unknown, and Earshot follows the primary.
//
// [Decide] is a pure function of [Facts]. The leader and a claimant, which serves without a quorum, only gather these
// facts (facts.go, streak.go), so both decide alike. The log has only the bars. What else a node knows of its past is a
// [Record], which it sends with its lease renewals. [Memory] keeps the records under a mutex, and its goroutine saves
// them in raft.db. Package switchover carries out the moves.
//
// # O7: Where Earshot decides, a failing owner stays until another node does better
//
// The operator configures a wrong health check, which fails on all nodes. Without this rule, Earshot stops the only
// server.
//
// So the incumbent stays active although it fails its check, until a standby passes or fails fewer checks. A standby is
// a candidate if no node is better off, and the incumbent is not in its grace (O9). But a standby whose server did not
// come up last time does not replace an incumbent that serves: its pin or weight would stop a working server again and
// again. See [byEarshot].
//
// After a boot, the check fails on one node after another. So until its own first verdict, an incumbent whose server
// listens counts as no worse than a standby that fails.
//
// # O8: Where the database decides, a node that may lack writes is barred
//
// The primary n1 dies, and n2 is promoted and takes writes. n1 boots, still as a primary, and then n2 fails. Without
// this rule, clients go to n1, which lacks n2's writes.
//
// So the log bars each former owner, and the leader sets and clears all other bars by the role table. A barred node
// gets the role only by the table's first row, or by a forced move. In practice:
//
//   - A former active node is barred until it has been a replica while the incumbent passed two checks. If it had
//     stepped down before the takeover, it need not wait.
//   - A node that was promoted beside the incumbent, as Sentinel does it, takes over if the incumbent becomes a replica
//     within five minutes and no third node is a primary. If the incumbent is forgotten first, it needs `move --force`.
//   - Any other second primary is barred like a former active node.
//   - So is a replica that was off or unknown while the incumbent served. If its server and its agent have run all the
//     time, one answer as a replica clears the bar.
//
// Limit: Earshot knows only what the checks have seen, and a bar needs a lease, two checks and a commit. If the
// incumbent dies sooner after a replica's promotion, that replica takes over without the last writes. So does a node
// whose check has never shown a replica, and that was promoted unseen.
//
// A primary that refuses its check for too many connections, while its node serves without a quorum, loses its clients
// until the check passes.
//
// # The role table
//
// Checks and reports lag, so in each switchover two nodes seem to be primaries for a moment. So an answer is lasting
// only when the incumbent has passed two checks, counted from a lease after that answer began. See [Streak].
//
// The incumbent is active while it is a primary, and otherwise a standby. For any other node, the first row that fits
// counts:
//
//	answer    condition                                                      standing        barred
//	primary   it was promoted from a replica of the incumbent in the last    candidate       no
//	          five minutes, the incumbent is a replica, and no other
//	          node is a primary
//	primary   it is barred, or the answer is lasting, or it has never        second primary  yes
//	          been a replica although the incumbent has
//	primary   the incumbent serves, or is in its grace                       standby         no
//	primary                                                                  candidate       no
//	replica   it is barred, the answer is not lasting, and it has been a     rejoining       yes
//	          primary or away since it was last a replica without a bar
//	unknown   it is barred, or the answer is lasting and its check can       unverified      yes
//	          tell a replica (see Facts.CanTell)
//	any                                                                      standby         no
package role
