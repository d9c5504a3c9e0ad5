// Package handshake watches whether this node's real clients get served. It finds the faults that pass the health
// check, the segment test and the reading of the firewall, such as a hypervisor's filter.
//
// The kernel logs up to 20 new flows of each service per second, and conntrack tells whether their handshakes
// complete. Established flows cost nothing. Each port is judged by itself. Where the sample is too small, or nothing
// arrives at all, a peer makes a test handshake with this node. A node whose clients fail yields the service: it
// reports a fault to package readiness, and the leader moves its buckets. The watch changes nothing else, so it cannot
// break I1. `watch_handshakes: false` turns it off.
//
//   - samples.go turns logged packets into results, and service.go, port.go and outcomes.go record them.
//   - evidence.go weighs the record of a port, peers.go gets the peers' records, and decide.go acts.
//   - test_handshake.go and test_datagram.go make the tests, also for `earshot join` and `earshot check`.
//   - arrival.go, gateway.go and pings.go look for clients whose frames never come. words.go has the messages.
//   - tally.go and tallies.go count handshakes for the status.
//   - hosts.go and clients.go tell the segment test and the firewall watch what clients have shown.
//
// [Monitor.Run] takes a step five times a second while there are clients or faults, and otherwise once. Work that waits
// for the network runs in goroutines: at most four jobs for services, a survey of one peer, and probes of hosts and
// gateways. One mutex guards all records. A job's result is applied in the next step, together with the newest samples.
//
// # H1: A handshake has failed only if somebody was waiting for it
//
// A SYN flood from forged addresses leaves many handshakes unfinished, and a scanner tries ports without a server. If
// these counted as failures, anybody could drive the buckets off a node.
//
// So a sampled handshake has failed only in these cases:
//
//   - It was refused.
//   - The client repeats its SYN.
//   - The server repeats its SYN-ACK, and gets no ACK for that either.
//   - It is not complete after 1.2 s, and the same host has completed one before.
//
// Any other handshake without an ACK is silent, which counts for less: a forged address neither replies nor repeats.
// A UDP flow is complete with its first reply. If the server never replies, as with syslog, the datagram only has to
// reach it. With `udp_repeat` it must get a reply. A stranger's datagram that is dropped or lacks that reply is silent.
//
// Only those ports count that the service names one by one, or on which some node has served a client. No sample is
// taken while kept SYNs pass after a failover (K4), because their clients reject a second SYN-ACK. A conntrack entry
// that has gone counts as it was last seen, because a firewall's reload may flush conntrack.
// See [samples.judge] and [service.record].
//
// Ports that conntrack does not track are not sampled. A UDP client that keeps its source port is sampled once. If all
// clients do so, a filter that comes later is found only if the node can read it.
//
// # H2: Proof of service outweighs suspicion
//
// fail2ban on n2 bans four hosts, which keep trying. Real clients come once in ten seconds, so nearly all samples fail.
// Without this rule n2 would yield, and n1 would serve the banned hosts.
//
// So failures count only since the port's last completed handshake, and for at most 15 s. A host that was failing
// before that completion is unwanted, and does not count. Failures before the SYN-ACK wait for the result of a
// handshake that has got one. A test handshake that passes voids earlier resets.
//
// A firewall may refuse the nodes, too. So tests that fail while clients are served do not count, until they begin to
// get resets. But if a served client fails within 15 s of the first such test, and none is served in between, then that
// test has met a real fault. A filter in front of the node hides such clients. So if that test is lost, and nothing
// arrives after it, the node also yields within those 15 s to a peer that passes a test and serves clients.
//
// A port is suspect in these cases: 8 handshakes of 3 hosts have failed over 1.5 s, which is longer than a server's
// restart; 3 handshakes have, and a test; tests do not arrive; or the server replies from the wrong address. A suspect
// port is still left alone while it has a proof: a client of this node's buckets that was served or is connected, and
// has not failed since. Proofs end:
//
//   - when both a test and a served client fail. No outsider can make a test fail;
//   - when 20 hosts have stayed away for as long as they took to come, while a test fails or admitted SYNs get no
//     SYN-ACK. If tests do not arrive, 8 connections are enough. Many clients come only once, and a filter in front of
//     the node hides their failures;
//   - after 3 minutes, while a test or a served client fails, so that a client that has left cannot hide a fault for
//     ever. While a served client fails, an open connection is a proof only as long as it gets data.
//
// See [port.evidence] and [evidence.provesService]. Limits:
//
//   - If even one client is still served, the node assumes that its firewall refuses the others on purpose.
//   - If tests pass and clients fail, the node yields only when all clients of the last 3 minutes have failed. On a
//     public site, a fault that loses the replies to routed clients takes that long to be cured.
//   - A firewall that sends resets to all clients, and admits the nodes, looks like a server that has restarted.
//   - A filter that meets the first test is missed if fewer than 8 connections came before it, if it is in front of the
//     entry or the active node, or if the peers have no clients for 15 s.
//   - A node has no proof after its start, or after 3 minutes without a wanted client. It then yields if it refuses all
//     who come, while a peer serves its own clients.
//   - Connections to containers are no proof, because only the health check sees their sockets. A firewall that drops
//     only the ACKs on the way to a container is not found.
//
// # H3: A node yields only to a peer that does better
//
// If the cause is a flood, an overload, or a fault of all nodes, it follows the buckets to the next node.
//
// So a node without a proof yields only to a peer whose own clients do not fail, and only in two cases:
//
//   - By the peer's samples of the same time, this node's failures have a chance of less than one in 10 million.
//   - Two test handshakes fail here, and one passes on the peer. Besides, the peer serves clients, or clients arrive
//     here as the tests did and fail, or this node is the entry that relays the peer's clients.
//
// A node never yields while connections wait in the server's accept queue: the health check tells a busy server from a
// hung one. If clients fail on all nodes, the status has the critical warning handshakes_fail. If the evidence stays
// unclear for 15 s, it has handshakes_unfinished. Datagrams without a reply are unclear, because the reply may be late,
// unless there is no route to their senders. If admitted clients get no reply, the warning outlasts their pauses for 15 s.
// See [evidence.judge] and [Monitor.conclude].
//
// Limit: a lossy network can fail two tests by chance. Within 15 s after a short fault that no client has followed, the
// node then yields in vain. To wait for more evidence would delay the cure of a fault that has come back.
//
// A hypervisor may refuse the other nodes at only one node. If that node has no clients after its start while a peer
// has some, it yields, and tries again after each hold-down.
//
// # H4: A port that falls quiet is tested
//
// A filter in front of the node drops all SYNs. Nothing is sampled, so no failure is seen.
//
// So a port is quiet if no SYN-ACK has left for six of its usual gaps, at least 1.2 s and at most a minute, although
// it had clients or a peer has some. A quiet port gets a test handshake. If tests then fail on all nodes, the status
// warns, provided that a test has passed before: a firewall that admits only clients fails every test. A port with
// clients is also tested once a minute, to learn whether the firewall admits the nodes. After an outage it is tested
// every 2 s until a client is served, for 3 minutes at most. See [port.quiet] and [port.wantsTest].
//
// A standby cannot be tested. So a new active node is tested if a test has passed on an earlier one, and warns with
// handshakes_unfinished until a test passes or a client is served.
//
// A firewall in front of all nodes that has never let a client through is found only by `earshot join` and
// `earshot check`. Of two nodes with `mac_mode: unicast`, only clients show a stateful firewall that breaks the relay.
//
// # H5: A node that has yielded returns by itself
//
// A node without buckets has no samples, so it cannot see a repair. It could let clients try again, but each such trial
// fails them for two or three seconds.
//
// So if a test shows the fault, the node repeats that test every 2 s, and returns when it passes. For UDP it also
// returns when its health check passes after a failed attempt. If no test shows the fault, as when only routed clients
// fail, the node returns for a trial after a hold-down of 30 s. Each failed trial makes that four times as long, up to
// 15 minutes. Samples from before a return do not count.
//
// The node returns at once after `earshot in`, if no other node serves, or if it waits for a trial and clients fail on
// its peers, too. See [Monitor.lookForRepair]. If no other node serves and its tests have failed, the status keeps that
// fault until a test passes or a client is served. See [service.keepFault].
//
// # H6: Only the node under test answers a test handshake
//
// A peer connects to the virtual IP from its own address, by the clients' way. But the node under test need not own the
// bucket of that address, and the owner must not answer in its place.
//
// So a test handshake has the TTL 171, which passes the bucket map. Only the node that was told its source address and
// port answers. For a unicast address, the peer sends it to the entry with the TTL 172, and the entry copies it to all
// nodes if it comes from a node's MAC. For UDP the test is an empty datagram. The node under test logs and drops it
// behind its firewall, so no server gets it. See [Monitor.testFrom].
//
// Most tests end after the SYN-ACK, and the server does not notice them. A whole test is a connection without a
// request. The agent makes one if clients' ACKs are missing, and `earshot join` and `earshot check` always do. These
// commands test the ports that a service names one by one and, in its ranges, the ports below 1024 that have a server.
//
// # H7: A host that keeps asking for the virtual IP gets a warning
//
// A router refuses the multicast cluster MAC in ARP replies. Its clients reach no node, so no node sees them fail.
//
// But the router keeps asking. So the status warns if the gateway broadcasts four requests for the virtual IP over 3.5
// s, and no sample comes from it. Any other such host may only be watching the address. It gets an ARP request from
// the cluster MAC, and counts if it does not reply. That is critical only while no sample comes at all. With IPv6 or
// without a cluster MAC there is no such probe: the host then counts only while no sample comes, and is not critical.
// See [address.keepsAsking].
//
// Behind a port filter that lacks the virtual IP, a node may see neither clients nor requests. So the active node of
// `active: one` probes the default gateway from the virtual IP: once a minute, and for `init`, `service add`, `join`
// and `check`. If the gateway answers only the node's own address, `check` fails. After three such probes, 3 s apart,
// the status warns, too. Both are milder if a client has come in the last minute. A standby does not probe, because
// that would attract the address. Nor is there a probe for a virtual IP outside the node's network. See
// [Monitor.testGatewayIfDue].
//
// # H8: Frames to a node's own MAC get a warning
//
// A router has a static or stale entry with one node's own MAC for the virtual IP. The clients of all other nodes then
// reach only that node, which drops them.
//
// So the status warns if three samples come to the node's own MAC, while the address has no relay and other nodes have
// buckets. See [address.arrive].
//
// # H9: A node without clients pings the gateway from the virtual IP
//
// The nodes hang on one switch, and their router on another. That one stops flooding. The beacons pass, the router has
// the cluster MAC, and no client comes.
//
// So each node pings the default gateway from the first virtual IP of each network: once a minute, and every 5 s while
// the gateway replies and no sample comes. The reply goes to the cluster MAC. If replies have come before, and two in a
// row are lost while the node's own address gets one, that is a reason to test the network (U12). See [pings.note].
//
// Limits: a gateway that ignores pings hides such a fault. No ping is sent while a node counts as dead, because the test
// would draw the router from the other side of a split brain. A gateway that begins to drop only the pings of the
// virtual IP, while no client comes, causes a needless fallback.
//
// # H10: A node whose clients fail far more often than its peers' gets a warning
//
// One node has a blackhole route to a quarter of the clients. All others are served, which is a proof of service (H2).
//
// So each node counts the sampled TCP handshakes of the last 30 s. One has failed if its client has repeated the SYN, and
// either the firewall has admitted it or the node has no route to its network. Bans by a firewall or by a route to one
// host do not count, nor does a scanner. The status warns if at least 8 handshakes and 5 % of all fail over 10 s, and that
// share is four times the peers'. It takes three hosts, or else a route that only a peer has. Nothing moves:
// the route may be meant. See [tally.suspicion].
//
// Limits: UDP is not counted, nor is a reset: a firewall sends the same as a port without a server. A ban of a whole
// network by a route counts in the share, and warns if only one node has it.
package handshake
