// Package handoff writes the committed bucket map into this node's kernel, so that a bucket can move from one node to
// another and break no flow.
//
// The kernel hashes each client to a bucket. The map gives each bucket an owner, which accepts its new flows, and a
// list of former owners, which may still have older flows. A map has the index of the Raft entry that made it. L is
// the lease, 300 ms by default. A barrier waits until no packet that met the old rules is still inside the kernel. A
// claim is the takeover of all buckets by a node that has lost its quorum (package survivor).
//
// A bucket moves from n1 to n2 in these steps:
//
//  1. The map names n2 as the owner and n1 as a former owner. n1 goes on serving.
//  2. n2 applies the map: its kernel queues each packet that may open a flow. n2 reports that to n1.
//  3. n1 closes the bucket: its kernel accepts only flows that its conntrack knows. After a barrier, n1 reports that it
//     has released the bucket (P13).
//  4. n2 asks n1 about each queued packet, and accepts the packet unless n1 has the flow (P24).
//  5. n1 drains the bucket. When no flow is left, n1 has the leader remove it from the former owners (P16).
//
// A service with `active: one` does not drain. Package switchover takes it through its move, and the other parts leave
// it alone. A witness has no kernel and owns no bucket, so it only reports which map its log has.
//
// # Parts
//
// [Node.Run] gives each of these parts a goroutine. The packet queue has a second goroutine, which reads the packets.
// Run also starts the packages successor and switchover, and the watch for foreign changes in the kernel.
//
//	applier           apply.go, apply_loop.go, claim.go   the only writer of maps; desired.go computes the ruleset
//	progress          progress.go, released.go            waits for barriers; reports what is applied and released
//	packetQueue       packet_*.go, ask_owners.go          decides about queued packets
//	drainer           drain*.go                           counts flows, and ends this node's drains
//	graces            grace*.go                           ends the drains of dead nodes
//	udpMover          udp_flows.go                        gives up UDP flows whose server has failed
//	idleMover         idle_buckets.go                     hands over buckets with `move_when: idle`
//	conntrackCleaner  conntrack_cleanup.go                deletes the conntrack entries of lost buckets
//	redirects         redirected.go                       resets local clients of a dead node
//	removals          removals.go                         resets the clients of a removed virtual IP
//	untracked         untracked.go                        tickles clients that conntrack has lost
//	announcer         entry.go                            sends gratuitous ARP for unicast services
//
// The applier leaves barriers, resets and commits to the other parts, because a lease may be waiting for its next map.
// Its fields belong to its goroutine, and other parts read what the kernel has open from [shared.openBuckets]. Each
// other part guards its own fields with its own mutex. A part wakes another part through a channel with room for one
// signal.
//
// Just before a write, [applier.install] passes the ruleset through the successor, the [fence] (Q7), the [guard] (S17)
// and the removals (K10). No other part sees their changes.
//
// # P11: The kernel never goes back to an older map
//
// An agent restarts while its kernel serves under a lease. It replays its log, which passes through old maps. Without
// this rule, it reopens buckets that it released long ago, and two nodes serve them.
//
// So the kernel stores the map's index, which is written with the last part of the map. Until the applied state has
// reached that index, the agent writes nothing and lets queued packets wait. See [applier.apply].
//
//   - A claim has no index. An agent that finds a claim in the kernel waits until it has applied its whole log.
//   - If the log ends before the kernel's index, the map is from another cluster. The node does not report that map,
//     and forgets it when the kernel's lease has ended.
//
// # P13: The former owners release a bucket before the new owner opens it
//
// A bucket moves from n1 to n2, and n2 applies the entry first. Without this rule, both nodes accept new flows until n1
// has applied the entry, too.
//
// So a new owner opens a bucket only when every former owner has released it, under a map at least as new as the move.
// Only a former owner's committed death ends that wait, so no third node can serve in between. See [roleOf].
//
// A former owner releases late. It goes on serving until the new owner and all other former owners have the map.
// Otherwise clients would wait for the slowest disk among these nodes. See [localFacts.unreleasable]. So each node
// reports two things: the map that it has applied, which leases depend on, and what it has released, which moves depend
// on.
//
//   - A release is an index that only rises, so late, lost or repeated reports do no harm. Beside that index, a node
//     lists single later handoffs, so that a slow new owner holds up no other move. See [releasedBy].
//   - A handoff is all buckets that one command gave to one node. If one of them has to wait, all do.
//   - If no other node had flows in the bucket, the former owner goes on as its sole owner. Otherwise it would have to
//     ask the new owner, which may be dead, about each datagram.
//   - A node goes on only if it has not been declared dead since it opened the bucket, and its kernel has had a lease.
//     After a death nobody waits for its release, and after a boot its kernel gets old maps from the log.
//   - An agent that is about to end closes no bucket, because it could not report the release.
//
// Limit: a command may move a bucket again before its drain has ended, while a disk of its nodes is slow. New
// connections in that bucket may then wait for that disk, and a node that lags for longer than L may be declared dead
// (P5).
//
// # P24: New flows wait in a queue during a move
//
// Without this rule, nobody accepts a SYN between the release and the new owner's start, and the client waits a second.
// UDP has no SYN at all: the new owner takes a datagram of an old flow for a new flow, and two servers get it.
//
// So the new owner's kernel queues each packet that may open a flow. After the release, the new owner asks the former
// owners about the queued flows, many in one request. See [stepFor].
//
//   - If no former owner has the flow, the packet passes. That includes a SYN that a former owner has refused, whose
//     client has the reset by then.
//   - If a former owner has the flow, the packet is dropped. The kernel drops that flow's further packets without a
//     query for 10 s, or for a third of the service's udp_timeout.
//   - From L after the release on, SYNs pass without a query: no SYN that the former owner has seen can arrive later.
//     Other protocols need a query for as long as the drain lasts.
//
// Whatever fails, the packet is dropped and the client sends it again: a full queue, a dead agent, no reply within a
// second. A former owner whose drain has ended meanwhile is still asked. But a node that has died or has cut its drain
// short has forgotten what it served, so the packets that it may have served are dropped. See [afterDeath].
//
// Limits:
//
//   - While the new owner's agent restarts, the first datagrams of new UDP flows in draining buckets are lost. Only the
//     two agents can tell a new flow from an old one. P34 covers a restart of the former owner's agent.
//   - A client that reuses a source port within 10 s while its bucket moves may need a second SYN.
//   - The first datagrams of new UDP flows in draining buckets are also lost while the former owner's link is cut.
//
// # A bucket that moves twice
//
// A bucket moves from n1 to n2, and on to n3 while packets wait in n2's queue. n3 never got these packets. If n2 closed
// the bucket, their clients would have to send them again.
//
// So n2 goes on queueing and asking until n3 has the map and the older packets have their verdicts. That takes a second
// at most, and L/4 if n2 may not decide yet. n2 waits only for the nodes that had the bucket before it, even if the
// bucket returns to one of them. See [departing] and [openBuckets.slotsOf].
//
// # P34: An agent that ends leaves a list of its flows
//
// A former owner's agent restarts during a drain. Without this rule, nobody replies to the new owner's queries, and
// each new UDP flow in those buckets is dropped.
//
// So an agent that ends under a restart lease sends the new owners the fingerprints of its flows other than TCP. They
// look there instead of asking, while the node restarts and for the buckets that it had released. The list stays
// complete, because a released bucket opens no flow. See [Node.ListFlows].
//
// An agent that crashes leaves no list, and neither does an agent with more than 150,000 such flows.
//
// # P16: A drain ends when two counts find no flow
//
// Conntrack may not yet list a connection that was just accepted. If one empty count ended the drain, the new owner
// would reset that connection.
//
// So a drain ends when two counts in a row, at least a second apart, find no flow in conntrack or among the sockets. A
// flow in a flowtable counts as open. A drain may also end at its limit (P30). See [drainer.count]. A claim opens the
// buckets again, so it revokes all ends that are not committed.
//
// # The end of a drain
//
// The new owner accepts every packet as soon as the log has the end of the drain. If the former owner still served its
// UDP flows then, both nodes would reply to them. So the former owner goes through these steps ([drainer.finish]):
//
//  1. It closes the bucket to all flows, and waits for a barrier.
//  2. If flows may be left, it resets the connections, at the client and at the server, also behind DNAT. A client that
//     only reads would otherwise wait for ever. One listing of the connections serves all services. Then it waits L/2,
//     because the last datagram that it accepted may reach the other kernels late.
//  3. It has the leader commit the end, but no earlier than 1.5 L after its last release, by the longest lease in the
//     cluster. For so long, new owners ask about queued SYNs, and drop them if there is nobody to ask.
//  4. It deletes the bucket's conntrack entries, other than TCP. Conntrack knows a UDP flow for up to two minutes, and
//     would accept the flow again if the bucket came back. See [conntrackCleaner].
//
// If other former owners still drain the bucket, the new owner's kernel forgets which flows belong to other nodes, so
// that all are asked about again.
//
// Limit: if a server aborts a connection during the drain and that reset is lost, the client gets the next reset only
// after the drain.
//
// # P30: `drain` limits only the drains that an operator or a fault has caused
//
// A node returns, and the leader evens out the shares. If every drain had a time limit, that would reset long
// connections on the healthy nodes.
//
// So the service's `drain` applies only while the node is out or cannot serve, and to buckets that an operator has
// moved by a pin or by a change of the service. See [drainLimits].
//
//   - The time counts from the command or the failed check, also for flows that an earlier move left behind. It stops
//     when the node is in and ready again, and starts anew when the agent restarts.
//   - A pinned bucket that returns to its node after an outage drains without a limit. But an agent that restarts
//     cannot tell that move from `earshot move`, and applies the limit.
//
// # P31: UDP flows leave a failed server
//
// A UDP client never notices that its server is dead. It goes on sending, so without this rule its flow stays on that
// server until the drain's limit.
//
// So a former owner gives up each UDP flow to a port without a socket. Unless on_fail is `drain`, it gives up all UDP
// flows while its check, firewall, route or handshakes fail. The drain goes on for TCP, so the log does not change, and
// the node must tell the new owner itself. No datagram may be served twice ([udpMover.announceEnd]):
//
//  1. The former owner deletes the flows from conntrack. Its kernel drops their packets, but it still replies "mine".
//  2. After a barrier and L/2, it sends PathAskAgain. The new owner replies when all packets in its queue have their
//     verdicts. So no datagram that the former owner has served can pass later.
//  3. The former owner stops replying "mine", and sends the message again. The new owner's kernel forgets whose flows
//     they were, and queues the next datagram.
//
// Limits:
//
//   - If the messages fail, timeouts take their place, and the flows move within 14 s.
//   - If a node yields while there is no leader, its UDP flows move later, even if the fault has ended by then.
//   - Behind DNAT the node sees no socket, so only a health check shows a dead server.
//   - A server without a socket on its port (TPROXY, sk_lookup) looks dead, so its flows move with their bucket.
//
// # P42: Clients leave a server that fails its check
//
// A pool or a CDN keeps its connections. If they stayed for `drain`, their requests would get the failed server's errors
// for ten minutes, while a peer could answer them.
//
// So with `on_fail: move_udp`, a former owner resets its idle connections after 10 s, and ends its drain after 30 s. The
// time counts while its own check fails, a peer passes, and it has a lease. It begins anew after any break. See
// [drainer.servicesToLeave].
//
// Limits: the connections of a container do not show whether they are idle, so all get 30 s. Local clients keep their
// connections, as at the end of any drain.
//
// # P32: With `move_when: idle`, the owner hands over its buckets itself
//
// An FTP client opens data connections that must reach the node of its session. If the bucket moves during the session,
// the new owner gets them. To delay only the release would keep the new owner queueing for minutes.
//
// So the leader's plan leaves such buckets alone while their owner can serve. The owner runs the same plan for the
// buckets that have no flows or have reached their limit (P30), and has the result committed. See [idleMover].
//
// A client may connect between the count and the moment when the kernel closes the bucket. So the owner withholds the
// release, counts again after a barrier, and takes back the buckets that have flows. It releases the rest when the
// other node has given those up. It withholds only this handover, or two nodes that swap buckets would wait for each
// other.
//
// Queued SYNs wait meanwhile. So the owner releases the buckets unchecked if the commit that takes them back needs more
// than L, or all steps need more than a second and L. Their flows then drain.
//
// # A changed service
//
// After a change of a service's hash or ports, a client may fall into another bucket, whose owner does not know its
// flow. So the state counts all buckets as moved, from all nodes that had flows, and P13 and P24 do the rest. The
// bucket numbers of the kernel's old map mean nothing then: see [openBuckets.sameHash].
//
// Limit: when a service is added, changed or removed, new connections to the other services of its virtual IP may need
// a second SYN.
//
// # A service that a node cannot serve
//
// The kernel may refuse one service, because its interface is missing or its virtual IP is the node's own address. If
// the whole map failed for that, the node would lose its lease, and with it all other services.
//
// So the node applies the map without that service's rules. It reports the fault with its next renewal, as it does a
// lost carrier, and the leader gives the service's buckets away. The applier tries again every second, because the
// kernel reports changes of links, but not of addresses and settings.
//
// The node gives up its flows when the carrier has been away for the service's grace, and at least 2 s. After a failed
// segment test it waits for the grace and 2 s. See [drainer.flowsLost].
//
// # G1: A node that is declared dead keeps its TCP connections for the grace
//
// A virtual machine stands still for a second, and is declared dead. To move its new flows costs nothing. But without
// this rule the new owners reset its connections, and that cannot be undone.
//
// So with a `grace`, a death starts a drain in which the dead node is a fenced former owner. A fenced node serves only
// its open TCP connections. Its lease has ended, so nobody waits for its release or asks it about flows. The owner
// accepts every new flow at once, and drops unknown TCP segments instead of resetting them. See [withGrace].
//
// A node that returns stays fenced in those buckets until it ends the drain (P16, P30), because its UDP flows may have
// gone on at the owner.
//
//   - A node is away until its return is committed, which takes up to L. Two outages less than 2 s apart count as one
//     if no return was committed in between, or if the first was a fault of the network.
//   - During a grace, a client may have connections on two nodes, also with `move_when: idle`.
//   - With `grace: 0s`, a death is final, and a node without a lease sends nothing at all.
//
// Limit: the switch may delay the owner's copy of a SYN that a node has accepted just before its death. If that node is
// back by then, both have the connection. To ask it would delay every failover.
//
// # G3: The owner ends a dead node's grace by its own clock
//
// A dead node cannot end its drain, so without this rule nobody resets its clients. The leader cannot keep the time: an
// election would restart the clock.
//
// So each owner has the drain ended in its own buckets, one grace after it learned of the death. It needs a lease and
// must not be on guard (S17), or it may be the silent node itself. The command names the death, so it does nothing
// after the node's return. See [graces.expired].
//
// A node that has only lost TCP to its peers still serves its connections. So each of its beacons renews the grace, up
// to `drain`. But a node that receives nothing sends beacons, too. So each beacon carries its sender's stall: for how
// long it has heard no beacon at that virtual IP, or for how long beyond 10 s its firewall has dropped the segments of
// its connections (S21). A stall of one grace ends the drain. If the death itself is less than a grace old, the stall
// must be a second longer. A stall counts only while the owner has been sending beacons.
//
// Limit: a node cannot see that its firewall drops the segments of a container, and may miss it while its clients are
// idle behind NAT.
//
// # A grace runs only while clients can reach the node
//
// A switch reboots, and no client reaches any node. Each node takes its peers for dead. Without this rule, their graces
// end, and the node whose port opens first resets the connections of all others.
//
// So while a grace runs, the node that counts it probes its default gateway and watches for clients. Package segment
// gathers that evidence in its client_contact.go, and [Config.CutOff] delivers it. The grace starts again when:
//
//   - the node gets its carrier back;
//   - the gateway replies after a silence. Clients prove less, because a guest on the node's own hypervisor is a
//     client, too;
//   - there is no gateway, and the first client of any service in that network comes after more than 5.5 beacon
//     intervals. Idle clients are tickled meanwhile (K5), which makes them send;
//   - a peer is heard whose beacons were lost for five intervals. Either side of a partition may have had no clients.
//     That counts once in a grace, and for a role not at all if the gateway has replied throughout.
//
// The gateway may have died with the peer. So when clients have come for a grace while it is silent, the node waives
// the grace: its kernel resets the unknown connections that reach it, but the log keeps the peer's drain. The waiver
// ends when the gateway or the peer is heard. See [graces.withoutWaived]. After five minutes of silence, the gateway
// counts as absent. One that never replied while the peers were heard counts as absent at once.
//
// The grace of an active node (O9) runs as soon as a client of any service in that network comes, and otherwise after
// one minute. A standby sees the role's own clients by their ARP requests or neighbour solicitations, and by the frames
// that the switch floods and its card passes.
//
// A node that is cut off gives up its own flows only when the log has had another reachable node for the grace. Without
// a link, it also needs a lease at that moment ([drainer.awaitsOthers]). A verdict of the segment test counts only while
// a peer has the gateway, or has clients where there is no gateway.
//
// Limits:
//
//   - With `grace: 0s`, the voter of two nodes, or a majority that stays together, takes connections and roles also
//     while it is cut off. With a management network, a role then also moves if all nodes lose their carriers and the
//     active node reports that first.
//   - While a switch reboots, a guest on a standby's hypervisor can draw a role to that node. It can also cause a
//     waiver, which resets a client that sends after the port has opened, and before peer or gateway is heard.
//   - Without a gateway, a guest on the node's hypervisor passes for the clients, and the grace of an active node
//     always runs. With unicast, or if the cut-off node keeps its lease, the grace then begins with the first client
//     that sends.
//   - With a management network, a switch may reboot that has the uplink and only some of the nodes. Those lose their
//     carriers, and give up their connections after the grace, although no client reaches the others.
//   - With a management network, a switch may reboot and take all carriers. If a standby's port opens more than a grace
//     before the active node's, the role moves, also while the uplink is still down.
//
// # G4: A node that returns too late resets what it has lost
//
// A node returns after its grace. The owners have reset its clients, but its own servers have missed those resets.
// Without this rule, the dead sockets stay, and each later drain waits for them.
//
// So the node resets its connections in all buckets that the map no longer gives it. It waits until it has a lease,
// which shows that its map is current, and until it reaches clients. See [drainer.dropStale].
//
// The log lacks the end of a grace that a peer has waived, or has counted in a claim. So a draining node that has had
// neither link nor lease for the grace cannot tell whether its clients were reset. It asks its peers when it is back,
// and ends those drains unless each living peer rules that out within a grace. See [drainer.settleDoubts].
//
// Limit: any other node that was cut off during its peer's claim keeps the connections that the peer has reset, until
// its servers end them. `earshot out --wait` waits for them.
//
// # G6: A claimant keeps its peers' graces by itself
//
// A claimant cannot write to the log, so no entry fences its peers. Without this rule, it resets their connections at
// once. And if it yields later, no map knows of the connections that it has accepted, so its peers reset them.
//
// So a claimant counts each peer's grace as in G3, and resets no unknown connection meanwhile. At first it spares all
// buckets, because its map may be old. Once one peer's grace has ended, a last node spares only the buckets of the
// other peers, unless one of those has claimed before. See [graces.spared].
//
//   - When a partition ends, all graces start again, also those that had ended. The claimant's only client may have
//     been a guest on its own hypervisor.
//   - A claimant that yields has the leader fence it in all buckets, so that its connections drain. It repeats that if
//     the end of an earlier drain is committed late. See [keepFlows].
//
// Limit: its connections in the voter's buckets break if that commit takes more than L, as when the claimant stands
// still while the voter returns. And a fenced node is not asked about new connections. So both nodes answer a SYN that
// the switch delays until after the yield on its way to the owner.
//
// The connections that a claimant has accepted for its peers' clients also break if its agent restarts twice before a
// leader is back.
//
// # K8: Redirected local clients are reset when their target is gone
//
// With `local_clients: redirect`, a node that cannot serve sends its own programs to a peer's own address. Nobody takes
// that address over when the peer dies. Without this rule, those programs wait for their own timeouts.
//
// So one grace after a peer has failed or left, the node probes the peer's server. If three SYNs in 750 ms get no
// reply, the node ends the flows that it has redirected there. Connections live on without an agent, so while the
// machine replies they stay, and the probe is repeated every 2 s. A node that claims or has no lease learns of no
// death, and so probes all its targets. See [redirects].
//
// # K10: The clients of a removed virtual IP are reset
//
// The last service of a virtual IP is removed. Without this rule, the address disappears, and clients that only read
// wait for ever. A reset needs the address, but a client that connects again must not be accepted.
//
// So the node keeps the address closed, as an active node does during a switchover (O2). It resets the connections, and
// then removes the address. See [removals]. If another service stays at the address, the connections follow that
// service's buckets: those that land on another node drain, and the others go on.
//
// Limit: if the address stays with `other_ports: closed`, a connection to the removed port lives only as long as
// conntrack has it.
//
// # K11: Clients that conntrack has lost are tickled
//
// Somebody flushes conntrack. From then on, only a container's sockets know its idle clients. Without this rule, the
// node gives up their bucket and resets nobody.
//
// So the node reads the sockets of the containers behind its published ports: 0.3 s after it has given up a bucket,
// again 4 s later, and at a shutdown. It tickles the clients that conntrack lacks, twice, and the new owner resets
// their replies. At a removed virtual IP the node resets them itself. See [untracked].
//
// The node cannot restore the conntrack entries instead. A socket does not say at which address its client arrived, so
// such an entry could break a connection to another address. A search ends after 5 s or 64 ports, and reads at most
// 10,000 sockets of each container.
//
// Limits: a tickle fails behind a firewall that checks TCP windows. At the removal of a unicast service, it reaches
// only the clients of the entry. The node sees no socket if the agent's container lacks the host's process ids, if
// clients are masqueraded, or after the container's network is disconnected. If the server sends first after the flush,
// the connection breaks as it does without Earshot, and once the server has closed its socket the node cannot tell the
// client.
//
// # U1: Only a bucket with a sole owner is relayed to one node
//
// With `mac_mode: unicast`, clients send to the MAC of one node, the entry. Its kernel relays each frame by a relay map
// from buckets to MACs. If a draining bucket's frames went only to the owner, the former owner's flows would starve.
//
// So a bucket is in the relay map only if its owner lives and it has no former owner, fenced or not. All other frames
// are copied to all nodes. See [soleBuckets]. The receiver still checks bucket and lease, so a wrong relay map loses
// frames, but never makes two nodes serve.
//
// # U4: A release waits for every node that relays
//
// The entry is late with a map, and still relays a bucket to the former owner alone. If the former owner closed the
// bucket, no node would get its new flows.
//
// So with unicast, a former owner releases a bucket only when every node that is neither dead nor restarting has
// applied the move. See [newOwnerReady]. For the leader, clients therefore wait for any such node that lags (P5). A
// change of the hash does not wait, and may cost a SYN.
//
// # U5: Only the entry replies to ARP and neighbour solicitations
//
// If all nodes replied with their own MACs, clients would keep changing between them, and could end up with a node that
// is about to leave.
//
// So all nodes compute the same entry from the state ([cluster.State.Entries]). It is an owner of buckets, of the main
// service if possible, that serves and does not restart. The search starts at a hash of the virtual IP, or at bucket 0
// if that is pinned. So a death, `earshot out` and a shutdown move the entry without an election.
//
// A former entry goes on replying until the next entry has the map, because two entries do no harm. See [entries].
//
// # U6: The entry announces the virtual IP after each change
//
// Without this rule, clients keep a dead entry's MAC for half a minute or more.
//
// So the entry sends gratuitous ARP or an unsolicited neighbour advertisement when it becomes the entry, when a node
// comes, goes or gets another MAC, and when a claim ends. It announces at once, after 0.1 s and after 1 s, because a
// frame may be lost or a former entry may reply last. At rest it announces every 10 s. See [announcer]. The end of a
// clone or of another history brings an announcement, too.
//
// # Q7: A lease by promises does not cover services that need a quorum
//
// While no leader renews the leases, the voters renew them by promises (package promise). But the kernel has one lease
// for all services. Without this rule, a service with `quorum_loss: fence` would serve on without a quorum.
//
// So when the leader's last lease ends, the node closes those services as if it had no lease. It takes no further
// promised lease until its kernel has done so. See [Node.Fence].
package handoff
