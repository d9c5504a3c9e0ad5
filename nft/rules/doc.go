// Package rules keeps Earshot's nf_tables tables. They decide for each packet whether this node serves it.
//
// The kernel hashes a client to a bucket. It accepts the client's packets if this node owns the bucket and holds a
// lease. The lease is a set element with a timeout, so the kernel ends it even if the agent hangs. L is the configured
// length of a lease, 300 ms by default. nft/DESIGN.md has the facts about the kernel that this code relies on.
//
// There are three tables:
//
//   - netdev sees frames at ingress. It drops the frames of other nodes' buckets, and relays unicast frames.
//   - inet sees packets behind conntrack and reassembly, on their way in and out. It has the final verdict.
//   - arp rewrites or drops the ARP packets that leave.
//
// A change takes three steps. [render] turns a [spec.Ruleset] into tables, [Tables.Read] reads the kernel's tables, and
// [build] and [fill] write the difference. The files clause*.go and match.go have the parts of a rule, and rules_*.go
// have the chains. lease*_linux.go renews the lease, and steps_linux.go splits a large change into several
// transactions.
//
// The kernel counts the transactions of all programs, as its generation. While that count shows only this process's
// transactions, Read does not read the rules again, and Write neither renders nor compares them. One change has no
// transaction: some kernels remove a chain with its interface. So each Read lists the chains.
//
// The package starts no goroutine. [Tables] and [KernelLease] each have a mutex and a netlink socket of their own, so a
// renewal does not wait for a large map. Only one process may write the tables of a network namespace.
//
// The tables follow four principles:
//
//   - Rules stay, and sets change. A new map changes only the elements of named sets. Each bucket changes in one
//     transaction for all tables, so no packet meets half a move, and `nft list ruleset` stays readable.
//   - The cost is the same at any size. A packet finds its address, its port and its bucket by one look-up each.
//   - The hash has a fixed seed. The kernel would otherwise choose another seed for each rule.
//   - Rules see a packet as its client does: before a firewall's NAT on the way in, and behind it on the way out.
//
// # P8: A pause cannot lengthen a lease
//
// The agent computes that 250 ms of its lease are left, and is then stopped for a second. The leader declares the node
// dead. Without this rule, the agent wakes up and gives the kernel a timeout of 250 ms, and two nodes serve one bucket.
//
// So the kernel accepts a renewal only shortly after the agent has read the clock. See [KernelLease.renew]:
//
//  1. The agent sends a packet over lo that opens a window of 8 ms in the kernel.
//  2. It reads the clock, and computes a length that is 8 ms shorter than allowed.
//  3. It sends a second packet with that length. The rules renew the lease only if the window is still open.
//  4. It reads the clock again. If it was too slow for the window, it starts over.
//
// A pause before step 2 is part of the computed length, and a pause after step 2 lets the window close. The kernel
// itself may be paused between its look at the window and the renewal. So the rules look again, and end the lease if
// the window has closed.
//
// Where transactions renew the lease, they first fill a set that no rule uses, which starts the kernel's timer. They
// switch the rules to that set only if the clock shows that the timer started in time. See [slots.install].
//
// # P17: Only a bare SYN opens a connection, and only in an open bucket
//
// A bucket has moved, and the former owner still drains its flows there. Both nodes see every packet of the bucket. If
// both replied to one SYN, the client would get two SYN-ACKs and reset the connection.
//
// So the rules tell known flows from new ones:
//
//   - A flow is known if conntrack has confirmed its entry. The state "established" would not do, because a one-way UDP
//     flow never reaches it.
//   - Only a segment with SYN and without ACK, FIN or RST opens a TCP connection.
//   - In a draining bucket, the node drops each incoming SYN, even of a known flow, and each outgoing SYN-ACK.
//
// A SYN may have come in just before the move. Its SYN-ACK may leave until the next [Tables.Barrier]. See [drainChain]
// and [closingChain].
//
// # P18: Without a lease, nothing leaves from the virtual IP
//
// A node loses its lease, and a peer takes over its clients. Without this rule, a late reply or a retransmission of the
// first node would still reach a client that the peer serves.
//
// So outgoing packets need the lease just as incoming ones do. See [outputChains]. A flowtable can send a container's
// packets past the table inet, so a node that forwards packets checks the lease again at netdev egress.
//
// The exceptions are open connections during a grace (G2), and the node's own programs and guests, which no other node
// hears.
//
// # P19: Without a packet queue, flows other than TCP move at once
//
// No flag marks a datagram as the first of its flow. With a packet queue, the new owner of a bucket holds the datagram
// and asks the former owner (P24). Without a queue it cannot ask. If the former owner kept its UDP flows then, both
// nodes would serve them.
//
// So without a queue, the former owner drops all incoming packets but TCP, and the new owner accepts them. See
// [drainChain] and [inheritChain].
//
// Limits: without a queue, two nodes accept new flows for a moment if a bucket is moved back and forth within
// milliseconds. And two nodes may serve one UDP flow if a node without a queue joins nodes that have one, just when an
// agent with draining buckets stops.
//
// # P20: Fragments pass the first hook on every node
//
// Only the first fragment of a packet has ports. If the table netdev hashed fragments, they would go to different
// nodes, and no node could reassemble the packet.
//
// So every node lets all fragments through, and the table inet finds the bucket after reassembly. See [foreignRules].
//
// # P21: The bucket is looked up before the lease
//
// Every node gets the frames of all clients, and most belong to other nodes. With the lease first, each of them would
// cost at least two look-ups.
//
// So the table netdev drops a foreign frame after one look-up, without a look at the lease. The fast path of the table
// inet has the same order. The rule concerns speed alone. See [foreignRules] and [ownRules].
//
// # G2: With a grace, open connections need no lease
//
// A node stands still for a second, and loses its lease. No other node can take over its TCP connections. To silence
// them would protect nobody, and only make their clients wait.
//
// So for a service with a grace, these packets pass without a lease:
//
//   - segments of connections whose handshake is complete, and their ICMP errors
//   - ARP and neighbour discovery, which the clients of these connections need
//   - with udp_repeat, the replies to datagrams that came in under the lease
//
// Two kinds of requests for the MAC get less. A peer's ARP or NDP probe gets no reply, because the peer would take the
// reply for proof of a lease (S15). And the entry node of a unicast address replies only to a request that the client
// repeats, because another node may have become the entry. See [table.addGrace] and [table.withEntryGrace].
//
// # G7: An unknown connection is reset only after a lease has passed
//
// A virtual machine is paused together with its clock. Its peers take over and accept connections. The machine wakes up
// with its old map and the rest of its lease. Without this rule, its kernel would reset each of those connections.
//
// So with a grace, the rules drop the reset for an unknown connection at first. They let it leave if the same client
// and port have sent before, at least L ago: a stale lease has ended by then. The reset also leaves if this node has
// tickled the client (K5). See [table.addResetDelay].
//
// The kernel remembers 16,383 such connections, each for 130 s. Further clients get their reset at once.
//
// # G9: An ended connection does not reset a later one from the same port
//
// A client closes its connection to n1. While n1 is away, the client connects to n2 from the same port. n1 returns, and
// has missed that SYN. Its conntrack matches the new segments to the old entry and lets them in. Without this rule,
// n1's kernel would find no socket, and reset n2's connection.
//
// So the rules drop the reset for a segment whose conntrack entry has ended. They do so while the node has no lease,
// and in each bucket that it shares with another node. No rule can read the TCP state of an entry, so they go by its
// timeout: at most two minutes are left of an ended entry. See [endedConnectionRule] and [reuseChain].
//
// A client that writes to a half-closed connection does need its reset. Such a client makes no progress, while a client
// of another node does. So if the timeout shows a half-closed connection, the reset leaves when the client repeats data
// within 10 s, or a bare ACK within that timeout. Only a segment after a pause of 100 ms counts. See [repeatChain].
//
// The rule has limits:
//
//   - Each of its sets has 16,383 places. Further clients get their reset at once.
//   - The node may still reset the new connection if it was paused with its clock, or if its old socket times out
//     before it can send a FIN.
//   - It may also if only the server had closed, and conntrack ignores the windows of the entry.
//   - nf_conntrack_tcp_timeout_close_wait and _fin_wait above 120 s hide half-closed entries from the rule. A
//     close_wait of exactly 10 or 120 s makes ended entries look half closed.
//   - A client that ignores the server's FIN during a drain and writes gets its reset up to three retransmissions late.
//     After a minute of silence, it gets the reset only when the drain ends.
//   - If a server aborts a connection during a drain and that reset is lost, the next one comes after the drain.
//
// # K2: The kernel keeps SYNs for a failover
//
// A node dies, and its clients' SYNs go unanswered until the failover. Without this rule, each of these clients would
// wait a second for its own retransmission.
//
// So the rules put SYNs, FINs and RSTs that they would drop into a second packet queue. The agent releases the SYNs
// when the node takes over. The rules queue such packets:
//
//   - in the buckets that this node would get at the death of their owner, as its successor (K1)
//   - in draining buckets, because a former owner is often the successor
//   - while the node has no lease, together with its own SYN-ACKs: in a cluster of two, the survivor's clients wait,
//     too
//
// In a bucket that the node takes over, the rules queue only FINs and RSTs, which show the clients that need no tickle.
//
// Each kind of packet has its own rate limit, so a SYN flood hides no end of a connection. A successor applies the
// limit at ingress, so the excess never reaches conntrack. See [successorRules], [serviceRules] and
// [table.keepUnleased].
//
// # K9: Connections fall back from MPTCP to TCP
//
// A node dies, and its successor resets the clients. For MPTCP, a reset ends only one subflow, and the client waits 60
// s for another. To end the whole connection takes a key that has died with the node.
//
// So the rules overwrite the option MP_CAPABLE in each SYN-ACK from a virtual IP, and both ends use plain TCP. See
// [noMPTCPChain]. They cannot do so where the kernel forbids writes into packets, as in a user namespace.
//
// # Cluster MACs and unicast
//
// Usually all nodes give clients the same cluster MAC, and the switch floods each frame to all of them. Some networks
// do not deliver such frames. With `mac_mode: unicast`, clients send to the MAC of one node, the entry. Its kernel
// relays each frame by a relay map from buckets to the MACs of nodes. A frame whose bucket is not in that map is copied
// to all nodes. So are fragments, up to 20,000 a second, and ICMP errors, up to 1,000.
//
// The receiver checks bucket and lease as for any frame. So a wrong relay map can lose frames, but never makes two
// nodes serve one client (I1). The cluster's state has the MAC of each node, and a node gets no bucket before its MAC
// is known.
//
// Servers and firewalls see the MAC of the relaying node. Copies have the TTL 170, which breaks GTSM. The interface may
// be a bridge, also with br_netfilter. See [table.addRelay].
//
// # U2: A frame is relayed once
//
// The entry copies a frame to the MAC of each node. Without this rule, each node would take its copy for a client's
// frame and copy it again, for ever.
//
// So a node relays no frame whose source is the MAC of a node. Nor does it relay a frame with the TTL that marks a
// copy, in case it does not know the sender's MAC. See [fromClient] and [relay.copyChain].
//
// # U3: A node without an ordinary lease relays to all nodes
//
// The entry loses its lease, or its agent restarts. The cluster moves buckets without waiting for it, so its relay map
// gets old. By that map it would send frames to the wrong node. But if it stopped relaying, all clients would fail.
//
// So such a node copies each frame to all nodes. A restart lease does not count here. To relay is not to serve, so it
// needs no lease (I4). See [relay.relayChain].
//
// # U7: Only the entry gives clients its MAC
//
// Every node has the virtual IP, and Linux gives its own MAC for it on many occasions. It announces all addresses after
// a bond's failover or a migration. And before an IPv6 reply, it solicits the client from the virtual IP. Without this
// rule, clients would learn each of these MACs, and move from node to node.
//
// So the rules drop the kernel's ARP requests from the virtual IP, and on all nodes but the entry its advertisements to
// all hosts. They give neighbour solicitations the node's own address as their source. See [arpTable] and
// [ownNeighbourRules].
//
// # U8: Two nodes can watch each other without a cluster MAC
//
// One of two nodes takes over from its silent peer only if it has heard the peer's beacons before (S7), and if the
// peer's kernel replies to no ARP probe (S15). With unicast, frames to the virtual IP reach only the entry, and only
// the entry replies to ARP. Without this rule, a node would never take over, or do so beside a peer that still serves.
//
// So beacons go to the peer's own MAC. Every kernel with a lease replies to the ARP and NDP probes of another node,
// even if it is not the entry. See [entryChain]. A node that has taken over by a claim is the entry, and relays
// nothing.
//
// # U11: A flush of the ruleset on a node that relays resets no connection
//
// Debian's nftables.conf begins with `flush ruleset`. Until the agent has repaired the rules, the entry's kernel gets the
// segments of all nodes' connections, and would reset those that it does not know. A frame to a cluster MAC does not get
// that far without rules.
//
// So a node that relays has a further table, which belongs to a socket of the agent (Linux 5.12). A flush spares such a
// table. It drops each reset and SYN-ACK from a relayed address, unless the table inet has marked the packet. See
// [backstop]. The other tables cannot be owned: several sockets write them, and they must outlast the agent.
//
// Limits: the table ends with the agent, and a UDP server answers other nodes' clients meanwhile.
//
// # O3: One active node needs no relay and no write into packets
//
// `active: one` is meant to work where a shared address cannot. A user namespace forbids rules that write into packets,
// and hosting providers drop frames with a foreign source address.
//
// So an address with one active node has the rules of a unicast address, without any that relay or rewrite. The agent
// sends no frame from a foreign address for it, except to tickle clients that conntrack has lost (K11). Packets are
// queued only while the node is on guard (S17). The segment test goes by beacons, gateway and route alone, and no
// kernel returns a peer's lease probe (S20). See [singleOutputRules].
package rules
