// Package frames sends and reads raw Ethernet frames on the clients' network.
//
//   - [Announce] sends gratuitous ARP and neighbour advertisements for the virtual IPs.
//   - [AnswerARP] replies for an address that passes back to keepalived.
//   - [ProbeConflict] and [ConflictWatcher] find other hosts that have a virtual IP.
//   - A [Tester] carries the nodes' beacons, probes a peer's kernel for its lease, and tests the network with test
//     frames, test handshakes and probes of the gateway.
//     It also answers IGMP and MLD queries, which a firewall may keep from the kernel.
//   - [CorrectNeighbours] gives the cluster MAC to hosts that ignore announcements.
//   - [Taps] are the sockets, and the kernel's log, by which the other parts listen.
//
// Raw frames bypass Earshot's rules. So the caller must hold a lease for any frame that attracts clients.
//
// [Tester.Run], [ConflictWatcher.Run] and [Taps.ReadLog] keep a goroutine for each socket. Each part of a Tester has
// its own mutex. Frames are parsed by the socket's goroutine, or by a caller who drains the socket.
//
// The nodes' own frames have the socket priority 6. The qdiscs pfifo_fast, prio, fq (from Linux 6.7) and cake send them
// first, and fq_codel keeps them out of the queues of bulk flows. A plain FIFO does neither.
//
// # Announcements
//
// The clients of a unicast address miss the announcement of a new entry node if the network is down just then. They
// fail until the entry repeats it: when its gateway replies again, or after 10 s (U6).
//
// Switches with ARP inspection shut a port down at some 15 ARP packets a second. So a node sends fewer than 10 in any
// lasting state; see [pacer]. A start or a takeover brings a burst of up to four packets for each address.
//
// OVN hands an IPv6 virtual IP to any node that solicits it at its solicited-node group. So Earshot's solicitations go
// to all hosts, which OVN ignores; see [prober.solicitAll]. A program on a standby that connects to the address does
// attract it, until the active node has replied.
//
// # Port filters
//
// A hypervisor's port filter passes ARP only from the guest's own addresses. So it drops an ARP probe, whose sender is
// 0.0.0.0. An ordinary request from the node's own address passes, but proxies and the caches of switches reply to
// requests for hosts that do not exist. So a probe is better wherever it passes.
//
//   - `init`, `join` and `check` send both. See [findHolder].
//   - The agent sends requests only if the default gateway replies to a request but not to a probe. It tests that once
//     a minute. See [testPort].
//   - If only the gateway replies for the virtual IP, it gets a ping for that address with TTL 1. A holder replies, and
//     a proxy reports the expiry. If it does neither, `init` and `check` warn, and the agent reports no conflict. See
//     [portTest.gatewayHolds].
//   - An exchange of test frames includes broadcasts from 198.18.74.40 or 2001:2::7440. If only these are lost, the
//     ports check source addresses, and would drop relayed frames. Earshot then does not choose `mac_mode: unicast`.
//   - Without a default gateway, `init` keeps the cluster MAC. `join` and `check` test between the nodes whether the
//     ports pass ARP replies with that MAC. See [peerReplyTest].
//
// Behind a filter and without a default gateway, three limits remain. With `active: one` and UDP, no test notices a
// filter that lacks the virtual IP. The agent finds an address conflict only when the other host speaks. And one of two
// nodes may take over while its peer's agent restarts. That last limit also holds for IPv6 with a cluster MAC, if the
// filter drops duplicate address detection.
//
// # S20: A reply from a switch's cache shows no lease
//
// The voter of two nodes is dead, but an EVPN or OVN switch answers ARP for a unicast address from its cache. By S15
// (package survivor) the peer would never claim.
//
// So for a unicast address, each probe comes with a test frame to each peer, which a kernel with a lease sends back. A
// filter may drop that frame, so an ARP reply still counts until it is shown to be the switch's:
//
//   - If only ARP or neighbour discovery is answered, the node sends a marked probe once a second. Nodes ignore those.
//   - After two replies to marked probes, only the test frame counts, until three marked probes go unanswered.
//   - A reply with the node's own MAC never counts.
//
// With `active: one`, marked probes find such a cache, too.
package frames
