// Package survivor lets a node serve all clients when its peers are gone and no Raft leader can be elected.
//
// Such a takeover is a claim. The node gives itself a lease, and writes rules into its kernel that accept every bucket.
// It writes nothing to Raft's log, so the log cannot fork. When a leader is back, it commits the claim, and the buckets
// return by ordinary moves. Two protocols decide when a node may claim:
//
//   - [twoNodes] is for a cluster of two nodes. It covers the services with `quorum_loss: survive` or `last_node`.
//   - [lastNode] is for any other cluster. It covers only the services with `quorum_loss: last_node`.
//
// Both must keep invariant I1: two nodes never open flows in one bucket at the same time. For that the nodes send each
// other beacons. These are signed frames on the clients' network, because that is where a split brain would hurt.
//
// The rules use these times:
//
//	L  the lease                                        300 ms by default
//	B  L/6, the time between two beacons                 50 ms
//	T  L + 4 B, the silence before one of two claims    500 ms
//	G  4 B, within which a last node hears a peer       200 ms
//
// They assume that a working network loses all beacons for at most 3 B. Some rules build on rules of other packages:
// lease (P1, P3, S2), leader (S12, L6, P4), handoff (G6), switchover (O11, O12), nft (S11) and frames (S20).
//
// # Parts
//
//   - decide.go has the decisions as pure functions. Begin there.
//   - [Survivor] runs the loop, chooses the protocol, and has all exported methods (inputs.go, queries.go).
//   - [claim] announces a claim, writes its rules, renews it and withdraws it. It asks the protocol by [takeoverRules].
//   - [twoNodes] (two_nodes*.go) collects facts and acts. Its [peerMonitor] keeps the times, and reads no clock.
//   - [lastNode] (last_node*.go) does the same with a [lastNodeMonitor].
//   - [localNode] is what all of them share: the other parts of the agent, and the view of the cluster.
//
// [Survivor.Run] takes all steps. It starts a short goroutine to write the kernel's rules, to call the peer, and to
// save the armed flag. The other exported methods run in their callers' goroutines, and some of them read the network.
//
// The claim and each protocol have a mutex. The holder of the mutex of twoNodes may take either of the others: it reads
// the claim's state, and its reading of the network may call [Survivor.HearStanding]. No other order occurs.
//
// # Two nodes
//
// Of two nodes only one has a vote, because with two voters the failure of either would stop both. If the non-voter
// fails, the voter declares it dead, as any leader would. If the voter fails, the non-voter cannot be elected, so it
// claims. A service with `quorum_loss: fence` is not claimed, and is down until the voter is back.
//
// A sign of life shows that the peer's agent ran: a beacon, a request, or a message of Raft. I1 holds for two reasons:
//
//   - A claim begins beside no lease. The peer sends a beacon before it asks for a lease (S4), and the lease lasts less
//     than L. So after a silence of T that lease has ended, also if the last beacons were lost (S8). Only a restart
//     lease lasts longer, and the probes find it (S15).
//   - No lease begins beside a claim. A claim is announced first (S10), and a node without a lease takes none while its
//     peer claims or could be about to (S9).
//
// The exception is a partition that separates the two nodes, while each still reaches clients. Then both serve all
// buckets until a beacon or TCP passes again (S13, S18). `quorum_loss: fence` rules that out, and so does a witness.
//
// Another exception holds for both protocols. A node chooses its protocol by its own copy of the log. If it has missed a
// join, its removal or a change to `fence`, it may claim although the other nodes wait for no claim. It yields when it
// finds that they serve (S13, S15, L7).
//
// No general rule prevents that. All claims could show in the [standing], and every node could listen for them before
// each first lease. But that would delay service by up to G after every start and stall, and would not help in a
// partition.
//
// If only the beacons are lost and TCP works, nobody claims. The segment test then moves the buckets, and the nodes
// exchange by TCP the beacons that they need to start serving (S9).
//
// # S4: A beacon precedes each lease
//
// A node could renew its lease without being heard, just before its peer claims. And when a partition heals, both nodes
// serve until the next beacon arrives.
//
// So a node sends a beacon every B, and also:
//
//   - before it asks for a lease, unless it has sent one in the last B/2 ([Survivor.BeforeRenewal]);
//   - before each renewal of its claim;
//   - every B/10 after a silence of T, for one minute ([peerMonitor.beaconInterval]), and at the next sign of life.
//
// A beacon that goes by TCP replaces none of these, because it proves nothing about the clients' network.
//
// # S5: A beacon counts only if it acknowledges a recent one
//
// A process that was suspended reads old beacons from its socket, and takes a dead peer for alive. A replayed recording
// would keep it from claiming for ever.
//
// So each beacon has a number, and acknowledges the newest beacon that its sender has read. See [peerMonitor.hear].
//
//   - A beacon that is no newer than the last one from the peer is ignored.
//   - Beacons that acknowledge none of this node's last T count for T at most, which a peer needs after its start.
//   - The signature includes the sender's name, and only the peer's is accepted. The higher numbers of a third node
//     that joins or has just left would otherwise make the peer's beacons look old.
//
// # S6: Silence counts only while the node listens
//
// An agent is suspended for a second. When it goes on, it has heard nothing for longer than T, and would claim beside a
// healthy peer.
//
// So the silence starts again after the loop has stalled for more than 2 B, after a beacon could not be sent, and at
// any sign of life. See [peerMonitor.silence].
//
// # S7: Only an armed node claims
//
// Some switches drop all beacons between two nodes, and pass the clients' frames. Each restart of an agent would then
// look like a death, and both nodes would serve.
//
// So a node claims only if it is armed: beacons came through when it last had a lease. The flag is on disk, so that a
// node can claim after it has booted alone.
//
//   - One of two nodes arms when beacons pass in both directions. It disarms when they do not, if it leads or its peer
//     shows other signs of life. It does not disarm while the vote is being handed over. See [twoNodes.arm].
//   - A last node arms when it hears each peer that serves one of its claimable services and is not restarting. It
//     disarms when such a peer has been unheard for 10 L. See [lastNode.arm].
//
// The status warns when such a state has lasted for 20 L ([Survivor.Problem], [Survivor.UnarmedWarnings]).
//
// # S8: When one of two nodes claims
//
// An earlier claim could overlap the peer's last lease. A claim of a node that cannot serve would help no client.
//
// So a node claims when all of these hold ([claim.mayClaim], [candidate.mayClaim]):
//
//   - The peer has given no sign of life for T, and its kernel replies to no probe (S15).
//   - The node has no lease, does not lead, and is armed (S7).
//   - It is not out (S24), and is ready for at least one service that a claim covers. A check that fails on all nodes
//     does not count against a server that is alive.
//   - The peer does not report more contact with clients (S18), and no third node is back (S23) or claims (L5).
//
// A node that still holds a role from an earlier claim may also resume that claim beside a peer that only waits (O12).
//
// Limit: a node whose check fails claims only if its server is alive, and no other node had passed.
//
// # S9: A node that returns asks before it serves
//
// The voter reboots, and its peer claims. The voter comes back, is a majority by itself, and grants itself a lease.
// Both nodes serve.
//
// So a node without a lease takes one, or declares its peer dead, only in two cases ([peerMonitor.mayStartServing]):
//
//   - The peer has acknowledged a beacon of the last T - L, and does not claim. Then no claim can begin before the new
//     lease ends. A leader needs that for a beacon from after its election, and from a peer that does not lead, too.
//   - The peer has been silent for T.
//
// A voter that boots applies its log in steps, so it may first hear a former peer that has an old log, too. Only what it
// has heard of the peer in its present state counts.
//
// While neither holds, the node also exchanges beacons by TCP ([twoNodes.call]). After `earshot recover`, both nodes
// may lead and serve. Then the second by name ends its lease. No third node joins until the leader may serve.
//
// # S10: A claim is announced for as long as the kernel may serve by it
//
// A claimant's agent may be suspended between any two steps. If its kernel served before or after its beacons say so, a
// peer that returns would take a lease beside it.
//
// So [claim] keeps this order:
//
//  1. It keeps granted leases out of the kernel, and announces the claim in a beacon.
//  2. It writes the claim's rules. With many buckets that takes several leases, so the node goes on listening, replying
//     and probing meanwhile.
//  3. It decides again, and only then gives the kernel a lease. Each lease of a claim counts from before its decision.
//  4. To withdraw, it ends the lease, restores the map, and only then stops announcing the claim.
//
// If the lease has expired between two renewals, the peer may have returned unnoticed. The node then withdraws, and
// needs a new silence (S8).
//
// # S13: A claimant yields to a node that serves
//
// A partition heals, in which both nodes have served all buckets. Unless one of them stops, both go on.
//
// Contact with clients decides first (S18). If that is the same, a claimant yields ([peerMonitor.yields]):
//
//   - to a peer that serves by a lease, also by a restart lease. The peer's beacon or its kernel's reply shows that;
//   - to a peer that claims, too, if this node is the second by name.
//
// If only TCP passes, the claimant exchanges its beacons that way. A claim also ends when a leader without a lease
// commits it (S12). The claim's lease then runs on until the leader's grant replaces it, but never beyond that grant.
//
// Limits: after a partition, both nodes serve until the first beacon arrives, and each resets the segments of the
// other's connections. That takes up to B/10, and as long again for each lost beacon. It takes up to B after a minute
// apart, or if a sign of life has passed within T. With a stalled agent it takes up to a lease, and at least 150 ms for
// each network. The peer takes its lease as soon as the claimant has yielded, so a SYN that is delivered late may get
// two replies.
//
// A node that has missed a change claims by the cluster as it last knew it, also after its removal or a change to
// `quorum_loss: fence`. It yields as soon as it hears the others serve. Until then both sides serve, which took up to
// 0.3 s in the search of orders. For a service with one active node and for the status, that has these limits:
//   - The claimant lacks the writes of a failover that it has missed.
//   - The role may return to the cluster's own choice. That node lacks the writes that the claimant has taken, even if
//     the two never served at the same time.
//   - The active node's old connections may go on, also if a change to fence has ended the claim.
//   - The other agents may restart, as after a power cut. If they have had no quorum since, or the node was declared
//     dead only after the change, the status lacks the warning fence_missed.
//
// # S15: A silent agent is not a dead node
//
// The voter's agent restarts, and its kernel serves on under a restart lease. No beacon comes, so the peer claims, and
// both nodes serve.
//
// So before and during a claim, a node probes one virtual IP of each network by ARP or neighbour discovery. Only a
// kernel with a lease replies. One of two nodes begins after a silence of 3 B, and probes every B/2. It claims only
// after more than 3 B without a reply, and B more for the last probe. See [kernelProbes]. When no claim waits for the
// result, a node sends at most one probe in 150 ms, because switches limit the rate of ARP.
//
// The leader commits no claim while the silent node may have a restart lease and no agent. The probes would end with
// the claim, and nothing else finds that kernel.
//
// Behind a port filter, a node probes from its own IPv4 address. With a cluster MAC, that probe has the agent's mark,
// so that the reply needs a lease also during a grace. The peer's beacons must say that its kernel supports that.
//
// # S16: A node that has lost its link ends its lease
//
// The voter's cables are pulled, and it goes on granting itself leases. The peer claims. When the link returns, both
// nodes serve, and the voter resets the connections that the claimant has accepted.
//
// So a node revokes its lease if it can send no beacon and gets no sign of life for 3 B. See [peerMonitor.cutOff].
//
// # S17: A node that may be cut off resets no connection
//
// The switch port of n1 has link, but spanning tree blocks it. Each node takes its peer for dead and takes over, and n2
// serves all clients. The port opens. Before the first beacon, n1 receives segments of n2's connections, and resets
// them.
//
// So a node goes on guard when it has had no two-way contact with its peer for L, and has not reached clients since.
// Contact is an acknowledged beacon, a reply to a heartbeat, or a lease from the peer. On guard, the kernel resets
// nothing and queues new flows. See [peerMonitor.updatePartition].
//
//   - The node leaves the guard 2 B after the first client's frame, if its peer is still silent. A packet that was
//     queued before the loss of contact does not count.
//   - The voter lets new flows pass after B/2 already. So a node replies at once to the first beacon after a gap of
//     3 B. A claimant lets none pass, because it would lose them if it had to yield.
//   - A claimant also leaves the guard when it has heard its peer for 20 B, and need not yield. Without TCP, no leader
//     would end its claim.
//   - After 100 B without a client, the node goes on guard again.
//   - A link may only receive. So a node that hears of its peer's clients stays on guard. If it is not heard for T, it
//     counts as having reached none.
//   - A link may only send, and draw the clients of a unicast address. So a node that hears that its peer has reached
//     no client announces those addresses again, once in L.
//
// Limits: the guard delays the first connections by 2 B, or by B/2 on the voter. With `mac_mode: unicast` that may
// follow any failover. A voter that is cut off still has a quorum, so its status says that it serves all clients.
//
// # S18: After a partition, the node that has reached clients goes on
//
// The voter's port was blocked, and the claimant has served all clients. When the port opens, S13 alone would make the
// claimant yield, and all its connections would break.
//
// So beacons report the sender's [clientContact] during the partition: never, earlier or now. When the nodes meet, the
// one with less yields. A node that is out, unarmed or not ready could not take over, and reports at most "never".
//
// A node that yields also ends a restart lease that its previous agent has left. A voter yields by committing its own
// death (S12), also if the log has its peer back already. The peer reports its clients only until it has a lease. So
// the voter keeps yielding until the log has that death, contact is lost again, or 20 B have passed.
//
// Within a service's grace, a partition breaks no connection. After the grace:
//
//   - If only one node has reached clients, the connections of the other break. Their clients were reset meanwhile.
//   - If both have, the voter goes on (S13). Connections break whose client was on the other side. With `grace: 0s`, so
//     do all of the non-voter, and the voter's that send before the first beacon.
//
// Limits: a voter whose disk has written nothing after 20 B serves again, and resets the peer's connections. If its
// death is being written, it must not serve (P4), and its agent ends instead. A container or virtual machine on a
// node's own bridge counts as a client; a local process or a routed container does not. If the voter returns before its
// peer has claimed, that counts as a hiccup of the peer, whose UDP flows may move and whose connections need a grace.
//
// # S19: If neither node has reached a client, each keeps its buckets
//
// The switch reboots, and the voter declares its peer dead. No client got through, so the idle connections of both
// nodes are intact. But the voter owns all buckets, and would reset the peer's connections when they send again.
//
// So if both nodes report "never" when they meet, the voter gives the peer its buckets back. It stays on guard until
// its kernel has closed them, for at most 20 B. See [twoNodes.settlePartition] and [Survivor.Owed].
//
// # S21: A node that fails its clients stands aside for its peer
//
// The voter's firewall drops all input. Beacons pass such a firewall, so the peer does not claim. TCP does not, so the
// voter declares its peer dead and takes all buckets. Nobody serves.
//
// So a node ends its lease, and takes none for 3 T, if all of these hold ([twoNodes.judgeFitness]):
//
//   - It has all buckets, and has had no TCP from its peer for L.
//   - It is out, a health check fails, or its clients fail. Beside other services, a database replica is no fault.
//   - No service runs that only this node can serve, and it has not claimed a database's primary (O12).
//   - The peer's beacons say that the peer is armed and could serve every service.
//
// A voter also sends no beacon until the peer's claim has begun. If its clients had failed, a node does not offer
// itself again before the first hold-down of H5 is over. If neither node can serve, the claimant's beacons say so, because
// the voter's status has no other word of it.
//
// The detectors say when clients fail. The voter also counts open connections whose segments reach its interface, but
// not their sockets. For that it samples eight, and sends idle clients an ACK that they must answer.
//
// Without TCP and without such a fault, the voter takes all new clients. With a grace, its peer keeps its connections
// for up to `drain`.
//
// Limits, while TCP between the two nodes is blocked:
//   - Each node may stand aside in turn because its server fails. If that takes longer than the grace, the connections
//     of a service with one active node are reset, also if its role has not moved. The voter may report an outage while
//     its peer serves, and `earshot move` there waits until TCP passes.
//   - The voter may take over a service with fence, whose on_role opens its port in the firewall. The voter may take
//     that port for closed, and stand aside. That service is then down until TCP passes.
//
// # S22: A node whose link loses many frames stands aside, too
//
// A bad cable loses half of the frames or more. If TCP between the two nodes uses that cable, it stops. So the voter
// takes all buckets, also if the cable is its own. With more loss, each node takes the other for dead every few seconds.
//
// So each node counts the gaps in the numbers of its peer's beacons. While many are lost, it probes its gateway
// ([twoNodes.judgeLink]):
//
//   - Its link is clean if the gateway has replied for 4 T, and was never silent. If the node could take over, its
//     beacons say so, and it sends one every B/10.
//   - Its link is bad if the gateway has been silent, and its clients fail or mostly come through a router. The gateway
//     alone proves nothing: it may be a guest on the peer's hypervisor, behind the peer's cable.
//
// A node with a bad link takes no lease and makes no claim while its peer reports a clean one. A voter also acts dead
// until its peer claims, and a non-voter is declared dead. That ends when the loss does, when the peer cannot serve, or
// when the peer has been silent for T. A burst of loss may be that silence, but a longer wait would delay a real failover.
// The node stands aside again with the peer's next beacon. The rule only takes leases away, so it cannot break I1.
//
// A node does not stand aside while it runs a service that its peer cannot take over. Nor does a voter while its peer
// has a lease, because that peer would not claim.
//
// A node that has taken over during the loss cannot vouch for its clients, unless its link is clean. So the status warns.
//
// Limits: nothing moves without a gateway, or with only UDP clients in the nodes' own network.
// A loss in one direction is not noticed, nor one of 30 %. One of 40 % may take minutes.
//
// A node with a bad link may also keep its clients if only it can serve some service, or if it leads and there is a
// management network. The status may not show that they fail. If both links are bad, the clients may move once in vain.
//
// # S23: The last two nodes of a larger cluster act as two nodes
//
// A larger cluster has shrunk to two living nodes, of which one has the only vote. If the voter fails, nobody serves.
//
// So the leader commits these two as a pair. They follow all rules of two nodes, but their claim leaves out the
// services with `active: one`. The log entry that has a third node alive ends the pair.
//
// One of the two may be off at that moment, boot alone, and claim beside the new cluster. So until both have applied
// the end, each node reports it in its beacons for 4/3 L before it takes a first lease. Package promise does that. A
// node that hears of the end does not claim, and a claimant yields.
//
// Limit: a pair is committed only if the state needs stored format 7 already, as it does if a service has a grace.
//
// # S24: A node that is out can be brought in without a quorum
//
// A node is out for maintenance, and the others lose power. The node may not claim while it is out, and no leader can
// commit `earshot in`. The outage would last.
//
// So on a node that could claim, that command saves the end of the node's log on disk. The node then counts as in,
// until a later entry takes it in or out, also one that changes nothing, or a snapshot hides the later entries. No
// clock orders the two commands, and the operator relies on `out`, so the log wins. I1 and I8 do not depend on `out`.
//
//   - The node sends the ordinary command to the next leader, with a token (P25). It does so only when its log has all
//     of the leader's entries, and none of them settles the command.
//   - Until then its claim asks for no lease ([Survivor.ClaimsByPendingIn]), and the leader commits no claim of a node
//     that is out and has not asked. The peer's death would otherwise come first, and give the claimant no bucket.
//   - With `last_node`, a node that is out keeps SYNs as if it were in, so that L2 protects its claim.
//
// # The last node
//
// With `quorum_loss: last_node`, a node that is not one of two makes the same claim when most nodes are gone. S2, S7,
// S10, S11, S15, S20, S24, G6 and the guard of S17 apply to it, too. [lastNodeMonitor] has the decisions.
//
//	n1, n2  serve ---X power loss                        boot, elect, take no lease (L5) ...| get buckets by moves
//	n3      serves ---| quiet (L1) | notice (L4) | serves all buckets by its claim .....| by the leader's lease
//	log                                                          "n1, n2 are dead" (L6) |
//
// A node hears a running peer that has no lease within G. So invariant I1 holds:
//
//   - A claim begins beside no lease. From G after the announcement on, no node takes a first lease (L5). A lease that
//     was taken earlier ends within L. If it is renewed, its node's beacons or kernel show that within G. So after
//     L + 2 G no other lease runs, or the claimant has seen it (L4).
//   - No lease begins beside a claim. Each renewal of a claim follows a beacon, and lasts less than L. So a claim ends
//     at most 2 L + G after the last beacon that a node has heard, even in a stall. That node waits so long (L5).
//   - Two claims exclude each other, because each announcement ends the other node's quiet period (L1).
//
// The exception is a switch that begins to isolate nodes from each other, but not from the clients. L2 covers some of
// these cases. In the others, the split brain lasts until a beacon or TCP passes again.
//
// Limits:
//
//   - Unlike S5, these rules cannot recognize a recorded beacon of a node that this process has never heard. A
//     recording can prevent a claim, as a forged ARP reply can, or delay a first lease by 53 L. Only TCP puts a claim
//     into the log.
//   - With `mac_mode: unicast`, a node whose MAC changes without a quorum hears no beacon. If it claims beside another
//     node, both serve until a leader commits one claim.
//   - The claimant counts all other nodes as failed, also those that run and wait. Their status names the claimant.
//   - It resets only the idle connections whose successor it was. Other clients of dead nodes are reset when they send.
//   - `on_survived` does not run if the claimant's agent ends during the claim.
//   - Without a gateway, a node that receives nothing claims. It serves no client, but the others report a split brain.
//   - If the others die while a node's agent restarts, it serves only its own share until its restart lease ends. The
//     other clients wait for up to 12 s.
//
// # L1: A last node claims only after a quiet period
//
// The leader dies, and all leases lapse during the election. Without a wait, each node would claim at every election.
//
// So each beacon of a node without an ordinary lease has its [standing]. These are signs of service:
//
//   - a beacon without a standing, whose sender has a lease;
//   - a standing that reports a claim or a quorum;
//   - a kernel's reply to a probe (S15);
//   - a leader, or a lease of this node.
//
// A node announces a claim after 3 L without any such sign, and at least 0.9 s. It does not while it hears a majority
// of the voters, because those can elect a leader or give promises. See [lastNodeMonitor.judge].
//
// # L2: Clients show a node that it is isolated
//
// A switch isolates one node from its peers, but still delivers the clients' frames to it. The node hears no peer, and
// would claim beside a healthy cluster. Only the clients' traffic distinguishes it from the last node.
//
// So a connection that begins and ends while this node has no lease is a sign of service, too. If no other sign came
// with it, the node is isolated. Few connections may end, so it then claims only after a client has had to repeat its
// SYN. See [lastNodeMonitor.overhear].
//
// Limits: the other nodes must keep a quorum, the service needs a cluster MAC, and `keep_syns` must be above 0. A TCP
// connection whose SYN the node keeps (K2) must begin and end in the 1.5 s before the claim. So an isolated node claims
// with `mac_mode: unicast`, with UDP alone, or with only long connections. If no side keeps a quorum, one node of each
// side claims.
//
// # L3: Of nodes that hear each other, the best one claims
//
// Two nodes of five are left. If both announced a claim, each would make the other abandon it. And the server of one of
// them may be down.
//
// So a node waits while it hears a peer that ranks higher ([lastNodeMonitor.goesFirst]). First counts whether a node
// can serve all services or only some, then the newer log, and then the lower server id. If the claimant dies, the next
// node claims. A claimant yields when a peer has been able to serve more for a quiet period. A node whose clients have
// failed during its claim counts as serving only some, until the first hold-down of H5 is over.
//
// # L4: A last node gives notice of its claim
//
// A peer may take a lease just before it hears the announcement. A claim that began at once would overlap that lease.
//
// So the claim begins only when beacons have announced it for L + 2 G, and at least 0.6 s. Any sign of service
// meanwhile ends it. A stall of the agent does not count as notice, and a stall of L starts the notice again. See
// [lastNodeMonitor.noticePeriod] and [lastNodeMonitor.noteSent].
//
// # L5: No node takes a first lease beside a last node's claim
//
// Two nodes boot, elect a leader and get leases, while the third one serves all buckets by its claim.
//
// So a node takes no first lease within 2 L + G of a beacon with a claim, unless a newer beacon withdraws that claim.
// After its start or a stall, a node first listens for as long. It may stop listening early when a new beacon has come
// from a peer that serves, or from every peer. See [lastNodeMonitor.mayStartServing].
//
// A claimant that hears nothing must not stop the cluster for ever. So a node that has a quorum ignores a claim that
// should have ended long ago by L7.
//
// # L7: When a last node yields
//
// A node whose port was blocked has claimed, and the port opens. Or the cluster has forgotten the claimant, so that no
// leader ever commits its claim (L6). In both cases the claim must end without the log.
//
// A claimant is on guard (S17) until it has heard clients for G. Before that it yields at any sign of service, which
// costs no connection. A claimant that has served clients yields ([lastNodeMonitor.yields]):
//
//   - to a node that serves by a lease;
//   - to a grant from a leader that has not committed the claim;
//   - to a claimant with a lower server id that has served clients, too;
//   - 50 L after a quorum is back.
//
// So if the other nodes return without TCP to the claimant, they wait for 50 L with all their services. Meanwhile they
// have the claimant fenced in all buckets (G6), so that its connections go on for up to `drain`.
package survivor
