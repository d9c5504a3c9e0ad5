// Package switchover runs this node's part in each service with `active: one`, such as a database. It keeps invariant
// I8: no node serves a client after another node has begun to. It also has the old server stop before the new server
// starts.
//
// Such a service is stored as a unicast service with one bucket, so leases, deaths and the plan work as for any
// service. The owner of that bucket has the role, and is the active node. All other nodes are standbys. Only the move
// differs. It does not drain, but cuts all connections:
//
//	former owner n1                                        new owner n2
//	  serves until n2 has the map                            has the map, and waits
//	  closes the bucket, resets its connections
//	  removes the virtual IP, resets again
//	  runs the hook on_role with "standby"
//	  has the end of its drain committed ------------------> opens the bucket, adds and announces the virtual IP
//	                                                         runs on_role with "active"
//
// Clients wait for each of these steps, so the leader treats both nodes as awaited (P5, P10).
//
// A service can follow another service, its lead, to give one role several virtual IPs. `role_by` says who decides the
// role: Earshot, Earshot with a hook that starts the server, or the database. Package role has those decisions. L is
// the lease. A claim is the takeover by a node that has lost its quorum (package survivor).
//
// # Parts
//
// Package handoff passes each ruleset through [Controller.Over], which closes the bucket and removes the virtual IP as
// the service's [stage] requires. That runs in the goroutine of handoff's applier, and waits for no reset and no hook.
// The slow steps run in two goroutines for each service, which [Controller.Run] starts. The mutex of the [roleTable]
// guards all that these goroutines share.
//
//	service_role.go   the state of a service, and how it follows the kernel
//	ruleset.go        the next stage of a service, and what that leaves of a ruleset
//	loop.go           the goroutine that resets connections and ends the drain
//	predecessor.go    the wait for the old server
//	hook.go           the goroutine that runs on_role
//	server_watch.go   when the active node gives up the role
//	claimed_roles.go  roles that a claim takes, or that the peer's claim may have taken
//
// # O1: Only the active node has the virtual IP
//
// If a standby had the address, its own programs would reach the local server instead of the active node.
//
// So only the owner has the address, and only while it has a lease. A former owner keeps the address until its
// connections are reset, because a reset needs it. All nodes have the service's rules, which the beacons need. See
// [applyInput.next].
//
// Limit: after `kill -9` of the agent, the address stays for up to 40 s, or until the agent is back.
//
// # O2: Every move is a cut
//
// If the old node drained, an open connection would go on writing to the old server beside the new server. It could
// even resume much later, when the address returns to that node.
//
// So the old node resets all connections, and the new owner opens only when no former owner is left. From a closed
// bucket, only resets and tickles (K11) leave. See [stage]. A node also resets before it opens if another node may have
// served meanwhile ([applyInput.facts]):
//
//   - Its agent starts, and finds the bucket closed in the kernel.
//   - It has been declared dead, unless the role has not moved and no claim can have taken it.
//
// Limit: without INET_DIAG_DESTROY in the kernel, the agent cannot reset the connections of a local server. They are
// only silenced, and the next node resets a client that sends. A client that stays silent until the address returns can
// go on.
//
// # O4: An owner that cannot serve closes at once
//
// A primary database is demoted, and no other node is ready. An ordinary service would stay on its last node, but a
// demoted primary must take no write.
//
// So an owner that cannot serve closes its bucket, also if no other node can take it. See [role.MayBeActive]. Where Earshot
// decides the role, O7 takes precedence.
//
// If only its network has failed, the owner keeps its connections until the role moves: a reset would reach no client,
// and the switch may have failed for all nodes. A standby that fails its check is no warning while another node passes.
//
// # O9: A silent active node keeps the role for the grace
//
// A snapshot stops the active node's virtual machine for two seconds. Without this rule, that causes a failover, and a
// second server starts beside the first.
//
// So with `role_by`, a dead owner keeps the role for the service's `grace`, against the leader and against a claim
// ([Controller.ClaimsRole]). Nobody serves meanwhile. The grace runs only while clients can reach the node that counts
// it (G3). Absences share a budget of two graces, which a node earns back at a quarter of the rate. So a link that flaps
// costs the role in the end. See [role.Absence]. That does not hold against a claim, because O11 relies on a whole grace.
//
// An agent that ends in order gets no grace. If it may be restarting, it has had `restart_lease` to come back.
//
// An owner reports a fault of its link, route or firewall only after the grace, and likewise that it is cut off (N2).
// Where Earshot decides, a standby then gets the role only when the leader has heard it ready for that long, because
// the switch may have failed for both. An owner that dies after such a report keeps its grace.
//
// A former owner may also be declared dead while its hook stops the server. The log then drops it, although the server
// may still run. So with `role_by: hook`, the next owner asks it directly, until it reports the stop or has been silent
// for the grace and L. See [Controller.awaitPredecessor].
//
// Limit: if the next owner's agent restarts during that wait, its server starts without a grace.
//
// Of two nodes with `quorum_loss: survive`, the voter may be the active node. If its grace is shorter than L, a switch
// reboot that takes its carrier can move the role. And if the agent of any active node crashes and returns within the
// grace, the role still moves if that agent reaches the leader before its health check has passed.
//
// # O10: The virtual IPs of one role move together
//
// A database has one address for clients and one for administrators. If these moved one by one, two nodes would take
// writes at the same time.
//
// So the log entry that moves a service also moves its followers, and none of them opens while any of them has a former
// owner. See [role.AwaitsStop]. The hook runs only for the lead. With `role_by: hook`, a follower's check costs the role
// only if it has passed on this node before, and a standby is left. Otherwise it only warns, because the next node
// would have the same fault.
//
// # O11: A takeover that the log lacks also cuts the connections
//
// Of two nodes with `quorum_loss: survive`, n1 is active and stands still. n2 claims the role, takes writes, and dies
// before the log has that. n1 wakes up with its old map. Without this rule, its old connections go on as if nothing had
// happened.
//
// So n1 resets its connections, and runs the hook with "standby" and "active", in these cases:
//
//   - Its peer has served as leader or claimant for longer than the grace after n1's lease ended, and has then been
//     silent for three beacon intervals. If n1 has stood aside (S21), the end of that claim is enough. See
//     [Controller.CutRoles].
//   - n1 is the voter, and commits a claim that has served the role by an old map. See [Controller.CutRole].
//   - n1 has had no link for longer than the grace, and its peer stays silent although clients have reached n1 for
//     another grace. Until then the role is only suspended, because the switch may have failed for both nodes. If n1
//     gets a lease beside its peer first, the log decides. See [Controller.DoubtRoles].
//
// Limits: a node misses a takeover if its agent was dead, or its switch port blocked, until the peer was gone, too. And
// a node resets needlessly if its port opens more than a grace before its peer's port, or if its peer leads for the
// grace without renewing its lease, and then falls silent. An agent that starts and claims before it has a map does not
// know what the previous agent has served. So it also resets the connections of a role that the claim leaves out.
//
// With `grace: 0s`, the voter of two may be the standby, fail to renew leases, as on a disk that hangs, and then stop.
// The active node cannot tell whether its peer had taken the role, and resets its connections.
//
// # O12: A claimed role outlasts the claim
//
// Of two nodes, n2 has taken the role by a claim, and its agent restarts. By the log, n1 is still active. Without this
// rule, n1 returns and serves with stale data.
//
// So with `role_by`, the claimant saves the role in raft.db, until the log moves the role or the node yields to its
// peer (S13). A stall, a restart or a reboot does not give the role back. See [Controller.ClaimedRoles]. Package
// survivor acts on that record:
//
//   - The node goes on announcing a claim, also if the claim has expired. So the peer waits (S9) and commits it (S12).
//   - If the peer has heard that for the claim timeout of 5/3 L and serves nobody, the claim begins again.
//   - A claimed primary does not stand aside (S21).
//   - A voter that starts alone cannot know of the claim. If the log has its peer alive, and it has heard the peer
//     never or last with a claim, it waits before it takes its old role: for the claim timeout, and then for the grace,
//     at most 10 s. A claimant that returns later yields.
//
// Limit: a node that has missed its own failover and then boots alone is active again. When the voter returns, the role
// goes back to the voter, and either database may have writes that the other lacks. The status says so.
//
// # R1: The hook is told the present role, one run at a time
//
// If each change started its own run of on_role, a slow start could end after the stop that followed it.
//
// So the runs for one service follow each other, and each is told the role of that moment. A run follows every change,
// also if the role has changed back meanwhile. See [hookRunner.step]. A node whose service is removed is told
// "standby". After a change to `active: all`, the hook does not run.
//
// # R2: The hook runs after each start of the agent
//
// After a power cut of all nodes, the log has the same owner as before. Without this rule, nothing changes, and nobody
// starts the server.
//
// So the hook runs once the role is known. A lease that the previous agent has left in the kernel counts, so a restart
// of the agent stops no server. An agent that gets neither a lease nor a map treats that as a lost lease (R6).
//
// # R3: Active means open and with a lease
//
// A node that is cut off never hears that the role has moved. If it went by the map alone, its server would run for
// ever.
//
// So the hook is told "active" only when the kernel has the bucket open and the node has a lease. See
// [roleTable.record] and [hookRunner.mayStart]. Without `role_by`, a node that loses its lease is told "standby" at
// once. With it, R6 applies.
//
// # R4: The old server stops before the new server starts
//
// Without this rule, both servers would run during a planned move, perhaps on the same storage.
//
// So a former owner has the end of its drain committed only when the hook has ended with "standby". See
// [serviceRole.stopped]. An agent that is stopped runs the hook first, because no later agent may come. Such an agent
// is therefore not ordered before the server's systemd unit: `systemctl stop` in the hook would wait for it.
//
// # R5: A failed start costs the role
//
// Without this rule, a node whose server does not start would keep the virtual IP.
//
// So if the hook fails with "active", the node reports that it is not ready. That hold-down lasts 2 s, and doubles with
// each further failure up to 64 s. The leader's probation follows. See [hookRunner.giveUp].
//
// # R6: A node without a lease keeps its server for a while
//
// An election takes the lease away for a second. If the node stopped its server at once, a short gap would become a
// restart of the database, although no other node does better.
//
// So with `role_by`, a node without a lease removes only the virtual IP. It keeps its connections until the map has
// another owner. Its server stops then, or after a delay that outlasts an election, a claim and a restart of the agent:
// the grace or 3 L + 1 s, whichever is longer. With two nodes, the delay is their sum. See [stopDelayFor].
//
// The hook may be told "active" while the server already runs, as after a restart of the agent. If that run fails, only
// the server's check counts.
//
// # R7: The active node watches the server that its hook has started
//
// A hook may succeed although the server dies a second later. Without this rule, that node stays active.
//
// So with `role_by: hook`, a node counts as starting until its server has passed the check. If the server fails after
// that, or does not pass within the hook's time limit, the node gives up the role as in R5. See [serverFacts.action].
// It stays active and only warns if no other node would do better:
//
//   - The server still replies to the check, and no standby is left.
//   - The server listens but has never passed, and the server of each standby has failed before. The check may be
//     wrong.
//
// A server that turns its check away but answers clients counts as up at once, with a warning, until that time limit.
// If the check gets an HTTP status, its clients may get the same page. Such answers count only if another server has
// failed, too, and no standby is left to try.
//
// A node without the hook gets the role only while its server runs, or while no other node can serve.
//
// Limit: if all servers fail for some seconds, the warning failover_at_risk can outlast that, and run on_warning.
//
// # R8: A failed stop is repeated
//
// If a move went on after the hook had failed with "standby", two servers would run.
//
// So with `role_by`, the node repeats the run with the pauses of R5, and the move waits for its success. The move does
// not wait if the node has a fault, or if the operator forces it ([Controller.WaiveStop]). See [hookRunner.stop].
//
// # Without role_by
//
// Such a service has no grace and no bars, and the hook only notifies:
//
//   - Any node that passes the check can be active, also a second primary. A node that fails the check never becomes
//     active, so a server that the hook starts can have no check.
//   - The hook's default time limit is 10 s. A move goes on when "standby" has failed or timed out. Each "active" that
//     fails costs the role.
//   - `earshot out` of the primary only warns.
package switchover
