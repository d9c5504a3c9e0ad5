// Package leader is what a node does while it is the Raft leader: it grants leases, declares nodes dead, moves buckets
// and manages the voters. [Client] sends a request to the leader, which may be this node.
//
// A lease is a node's right to serve clients for a short time. The node's kernel enforces its end, and the leader gives
// the node's buckets away only after that. Leases are not in the log, so they need no disk. L is the length of a lease,
// 300 ms by default. Some more words:
//
//   - A renewal is a node's request for a lease. It also reports the node's map, readiness and settings.
//   - The map says which node owns which bucket of clients. Its index names the log entry that made it.
//   - The epoch counts the entries that have changed the state. A command that names an older epoch does nothing.
//   - A restart lease is a long lease, committed to the log, under which a kernel serves while its agent restarts.
//   - A claim is a takeover without a quorum: a node gives itself a lease and serves all buckets (package survivor).
//   - A node that is out has been drained with `earshot out`. It stays a member, but gets no buckets.
//
// # Files
//
//   - Grants: heartbeats.go receives renewals, quorum.go confirms the leader, and grant.go decides. It uses
//     lease_table.go, sender.go, states.go, lag.go, slow_disks.go and restarts.go.
//   - The loop: leader.go and term.go. Each step commits deaths (deaths.go, former_leases.go), what nodes report
//     (node_reports.go, macs.go, probation.go, roles.go) and moves (moves.go, load_moves.go, load_survey.go).
//     give_way.go steps down when a commit hangs.
//   - Claims: claim.go, last_node.go, lockouts.go and pair.go.
//   - Voters: voters.go, leaving.go and stay.go.
//   - Commands of operators and other agents: client.go, propose.go, tokens.go and forget.go.
//
// A renewal normally travels with the reply to a Raft heartbeat, and its grant with the next heartbeat: see
// [Leader.Confirmed]. A node without heartbeats sends a request of its own: see [Leader.Grant]. The first lease after
// an election goes that way, too.
//
// # Goroutines and locks
//
// [Leader.Run] starts five goroutines. The loop decides, and waits for each of its commits. The others do what must not
// delay a death: they watch a commit that hangs, change the voters, survey the load, and probe the voters for renewals
// that heartbeats cannot confirm. After an election, one more probes for the end of the former term. Grants run on the
// goroutine that has received the renewal.
//
// Each table has its own mutex, and none is held while another is taken. The lease table's is held across reads of the
// store's state, which do not wait.
//
// # P2: A majority confirms the leader for each lease
//
// Without this rule, the leader n1 is paused, and n3 is elected. n3 declares n2 dead and moves its buckets. n1 wakes
// up, still takes itself for the leader, and renews n2's lease. Raft's VerifyLeader does not prevent this, because it
// counts replies that were under way during the pause.
//
// So the leader grants a lease only when a majority of the voters has confirmed its term since the lease began. A voter
// confirms no term older than its own. These count:
//
//   - the leader's own vote;
//   - the renewal itself, if a voter has sent it with its reply to a heartbeat;
//   - the reply to a heartbeat or a probe that was sent after the renewal had arrived.
//
// With three voters, the first two are a majority. Otherwise the renewals of one heartbeat share a round of probes. See
// [heartbeats.majority] and [quorum.confirm].
//
// A leader that Raft has made step down goes on granting leases while a majority confirms its term, because hung disks
// may keep the voters from electing another.
//
// # P4: A grant and a declaration of death exclude each other
//
// Without this rule, n2's lease expires, and the leader proposes its death. During the commit, a renewal of n2 arrives
// and is granted. n2 then serves the buckets that the entry gives to n1.
//
// So the leader first marks the node as dead in the lease table, under the lock that each grant takes. It grants the
// node nothing until the entry is applied, or can never be. If the outcome of the proposal is unknown, the mark stays,
// and the leader proposes again. All these proposals name the same epoch, so at most one takes effect, and a later
// epoch removes the mark. See [leaseTable.declareDead] and [leaseTable.endDeath].
//
// A node that is forgotten, or replaced by a server with another disk, is declared dead once more first: it may have
// got a new lease since its death. The leader repeats an `earshot forget` of unknown outcome in the same way. A
// forgotten node's pins and its `out` go with it.
//
// # P5: A node that does not follow the map is declared dead
//
// Without this rule, n2's disk hangs, but its agent still renews its lease. n3 dies, and n2 gets some of its buckets.
// n2 never applies that entry, so nobody serves these buckets.
//
// So the leader refuses a node that lags behind the map for longer than L, and its death follows. The same holds for a
// node that keeps reporting no lease although it was granted some. A death moves the node's UDP flows, and without a
// grace it breaks its connections. So only time counts in which it would help clients:
//
//   - A node that lags and reports no cause: all the time.
//   - A node that is writing a large map: from when another node has that map. It gets one second more for each 10,000
//     buckets.
//   - A node that lags because of a slow disk: while clients wait for it (see [plan.Awaited]). A majority must also
//     have committed an entry without it, or its death could not be committed either.
//   - A node without a lease: once it can be declared dead (P6), but not while its grants wait for a map that it
//     is writing, or are unused because of a claim. The cases above judge a write that does not end. So it is excused
//     for as long as no other node has that map.
//
// A refused node whose kernel needs more than L/3 for a map would only be refused again. So it stays failed, with a
// warning, until it is faster or no faster node can serve. The node measures that every 10 s, and each new leader gives
// it one more try. See [lag.refuses] and [leaseTable.staysFailed].
//
// # P6: A new leader waits for the leases of earlier leaders
//
// Without this rule, n1 grants n2 a lease and dies. n3 is elected, cannot reach n2, and declares it dead at once. n2
// still serves by n1's grant, of which the log knows nothing.
//
// So a new leader declares a silent node dead only when every earlier lease must have expired. For most nodes it counts
// from its election: they are probably alive, and need that time to be heard anyway.
//
// The former leader is probably dead, so its wait is cut short. The new leader probes the voters for when they last
// confirmed an earlier term. A majority has confirmed every lease (P2), and two majorities share a voter. So no old
// lease began after the latest of these times. If the voters have changed later, that time counts instead. See
// [quorum.lastConfirmation] and [leaseTable.earliestDeath].
//
// No node dies within L/2 of the leader's first entry, or right after the leader's own process was paused. A leader
// that has just started, and has heard of no other, waits [StartGrace] leases for nodes that may be booting. It does
// not if it is one of two nodes whose peer is known to be down, or if a last node claims.
//
// # P10: A leader that cannot commit steps down, if that helps
//
// Without this rule, the leader's disk hangs. Heartbeats need no disk, so nobody else is elected. Then n2 dies, and its
// death is never committed. But to step down at every slow write does harm, too: leases need no disk, and an election
// does.
//
// So the leader proves with an empty entry that it can commit: every 2 L while a node is silent, and at once after a
// command whose outcome is unknown. At rest it does so once an hour, because each proof is a write on every disk.
//
// While a commit waits, the leader goes on granting leases, and declares no node dead. After 2 L without progress it
// stops its heartbeats, but only if clients wait for a change of the map, and other voters that are a majority pass a
// write test. See [Leader.proveCommit] and [Leader.watchCommit].
//
// # P25: A late command of an operator does nothing
//
// Without this rule, `earshot out` is stuck in the network and times out. The operator runs `earshot in`. Then TCP
// delivers the first command, and the node is out.
//
// So the leader takes an operator's command only with a fencing token. A token is valid in its term, for one second,
// and until any command has passed. A command without a valid token does nothing and gets a new token, with which a
// client that still waits sends it again. See [tokenGate]. A leader of a release without tokens takes the bare command.
//
// # P33: Restarts on all nodes cost no client
//
// Without this rule, a package upgrade restarts the agents of n1 and n2, whose kernels serve under restart leases. n3
// still runs, but has no quorum, so its ordinary lease ends. Its clients fail although no node has a fault.
//
// So when restarts are about to take the quorum away, every running node takes a restart lease, too:
//
//  1. An agent that is about to end says so in its last renewals.
//  2. The leader counts the voters that stay. If they are no majority, or the leader itself leaves, its grants report
//     that the quorum ends. See [assessRestarts].
//  3. Each running node has a restart lease committed, and increments its process number. So every leader treats it as
//     an agent that has restarted at once.
//  4. The leaving agent waits until all nodes are covered in this way, for at most 4 L or one second, whichever is
//     longer.
//
// A node keeps its restart lease while the grants report that the quorum ends. Its next ordinary lease ends the
// restart. In its last moment an agent closes no bucket, because it could not report the release.
//
// Limit: the network may lose the grant of a restart lease to an agent that is stopped. Its clients then fail over only
// when `restart_lease` ends, and the status warns. Likewise, a crash of the machine during a restart goes unnoticed
// until `restart_lease` ends.
//
// # P35: A planned stop is no failure
//
// Without this rule, each reboot for maintenance counts as a failure, and doubles the probation in which the returning
// node gets no buckets.
//
// So a node that is shut down or stopped first reports that as the reason why it cannot serve. Its lease must still
// expire, and the state has it as failed. But while the log has this reason, the leader forgives the node's failures,
// ends its probation, and logs its death as a stop. See [cluster.PardonAbsence] and [Leader.commitReports].
//
// # P38: The next voters confirm the leader before the voters change
//
// Without this rule, n2 of three voters is out and paused. n3 dies, but its lease still runs. The leader n1 takes n2's
// vote away. Raft goes by the new voters at once, so n1 needs the dead n3 for every commit, also to take the change
// back. Two of three nodes run, and nobody serves.
//
// So before each change, the leader probes the voters that would remain, as for P2, and needs their majority. It probes
// again if Raft has not begun the change within L/4. Package raftstore calls [Leader.ConfirmedBy] for every change,
// which includes joins, replacements and `earshot forget`.
//
// The way between three voters and one leads through two. If one of these two dies within those commits, the cluster
// waits for it.
//
// # S12: The leader commits the claim of one of two nodes
//
// Of two nodes, only one votes. Without this rule, the voter n1 reboots, and n2 claims all buckets. n1 returns and
// serves by the old map, which breaks the connections that n2 has accepted in n1's buckets.
//
// So a leader that does not serve, and learns of its peer's claim, makes the log agree with it. One entry declares the
// leader's own node dead, and gives the claimant all buckets of the claim, however many. They return by ordinary moves.
// A leader that claims declares its peer dead in the same way. See [Leader.enterClaim].
//
//   - Either death follows P4: the node is granted nothing, and its grants expire first. It would use them when the
//     claim ends.
//   - The claimant gets no grant until the log has the claim. From when it writes that map, its claim ends with the
//     leader's grants.
//   - A leader that declares itself dead keeps the services that no claim includes, as in L6.
//
// # L6: The leader commits the claim of a last node
//
// With `quorum_loss: last_node`, a node also claims when most of a larger cluster is gone. Without this rule, n1 and n2
// return, elect a leader, and serve by the old map. That breaks the connections that n3 has accepted meanwhile.
//
// So if a claimant has served clients, and no other node has a lease, the leader grants nothing until it has declared
// all other nodes dead. That gives the claimant all buckets of its claim, and its next grant ends the claim. Its flows
// then drain as after any failover. These are ordinary deaths, which wait for all leases. So even a false claim never
// makes two nodes serve a service with `quorum_loss: fence`. See [Leader.checkLastNode].
//
// A node that asks for a lease meanwhile keeps its buckets of the services outside the claim, and has 6 L from its last
// refused renewal to return. Otherwise an active node would lose its role, and all its connections. See
// [claimLockouts].
//
// # V2: A lease needs the newest map that its node has had
//
// Without this rule, a virtual machine is rolled back to a snapshot with RAM. Its agent renews its lease as if nothing
// had happened, and its kernel serves buckets that the node has released since.
//
// So a grant names at least the newest map that the node has reported. It also names the last move before this term,
// whose release the node may have reported only to the former leader. See [leaseTable.grant]. Likewise, a voter
// promises a lease only for a state with the last move, or with the newest map that it knows the node to have had. An
// agent that learns of the rollback (V1) asks as for its first lease, and starts none by an earlier request.
//
// Limits:
//
//   - A snapshot serves for the rest of the lease that it contains. Until it reads a new beacon, it cannot tell a
//     recording from after the snapshot.
//   - A snapshot from between a map and its release serves those buckets until it hears that their new owner has the
//     map. That needs TCP.
//   - The leader may not know of a release in its term that only the new owner has heard of. Then the rule holds from
//     the first beacon that shows the node its rollback.
//   - The only voter of two may grant itself a lease before it has compared histories (P40). That takes a lease that it
//     has revoked since the rollback, as when its link was down, or a stall just when it learns of the rollback.
//   - A majority that boots from backups is a quorum. It is stopped only if it hears a newer node before its first
//     lease (Q5). Otherwise both sides may serve until TCP passes.
//
// # V3: Only the agent at the node's address gets a lease
//
// Without this rule, a clone of n2 starts at another address. Whenever the clone or the original is refused as
// outdated, it takes a higher process number (V1), so both keep getting leases.
//
// So the leader grants leases only to the address in the log, and only an agent at that address asks for promises.
// After a change of the address, the leader waits for the end of its last grant to the old one. It need not wait if the
// agent's kernel has the restart lease, which shows that it is the same machine. See [nodeLease.checkSender].
//
// A clone that runs at its original's own address looks like a restart, so both may get leases.
//
// # V4: A renewal ends only a restart lease that it names
//
// Without this rule, n2 boots from an old image, gets a lower process number than before, and later takes a restart
// lease. A late renewal from before the boot has the higher number and reports no restart lease. The leader stops
// waiting, and gives away buckets that n2's kernel still serves.
//
// So a renewal ends a restart lease only if it has a higher process number, and names the process that asked for that
// lease. An agent without a restart lease raises its
// number above the one in the log. See [nodeLease.restartOver].
//
// # Leases of different lengths
//
// While an operator changes `lease` node by node, the state has each node's length, and every wait for a node goes by
// that. No grant is longer than the state says, because the next leader would not wait for it.
//
// # Slow disks
//
// Only a change of the map needs a disk. Let W be the time of one write.
//
//   - A move to or from a node whose disk hangs waits, and the former owner goes on serving. The node is declared dead
//     only if clients wait for it (P5).
//   - A failover takes up to 4 W longer, and about 9 W if the leader dies.
//   - A full disk counts as one that hangs, once the reserve of raft.db is used up.
//   - Of two nodes, no majority can replace the voter, so P10 cannot help. If the voter's disk hangs while it does not
//     serve, its agent ends, and its peer claims.
//
// # Shares
//
// The leader acts at once when a node fails, and late when it recovers, so that a flapping check moves few buckets.
//
//   - A node that returns is on probation, unless no other node is ready. The leader commits at most one change of a
//     node's readiness in a lease. So only a check that flaps on all nodes at once moves buckets each time.
//   - Shares are evened out only while all nodes are heard, and not within four leases of an election or a death.
//   - A new cluster of more than three nodes evens out its shares when none has joined for a second, or longer in a
//     large cluster.
//
// # The vote of two nodes
//
// Of two voters, the failure of either would stop both. So one of two nodes has the only vote, which needs two
// precautions:
//
//   - The vote leaves before its node does. A leader that stops gives its peer a vote, transfers the leadership, and
//     waits until the new leader has taken the old vote away. So either node can be restarted or shut down. See
//     [Leader.GiveUpLead].
//   - A command is acknowledged only when two disks have it, or a lease has passed. Otherwise the loss of one disk
//     could lose it. See [Leader.awaitCopy].
package leader
