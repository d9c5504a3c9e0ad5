// Package successor makes a failover lose no new connection, and ends the dead node's old ones.
//
// With a cluster MAC, every node receives every frame. A bucket's successor is the node that would get it if its owner
// died. The successor keeps the bucket's SYNs in a packet queue for a moment, all the time, and remembers the
// connections that they open. At a takeover it lets the kept SYNs pass, and has the older connections reset.
//
// Nothing here opens a bucket, sends a message to a peer or stores anything. A released packet meets the kernel's rules
// again, as if the network had delayed it. So a failure or a wrong guess costs a client only the wait that it has
// without this package.
//
// buckets.go plans which buckets to keep packets for. ledger.go and tickles.go decide about packets and connections,
// without a clock or a kernel. overheard.go collects evidence for the claim of a last node.
//
// [Successor.Run] reads the queue and owns the ledger. A second goroutine plans the buckets. They share immutable
// values through atomic pointers, and only [overheard] has a mutex. L is the lease, 300 ms by default.
//
// # K1: Each bucket has a successor before its owner fails
//
// Without this rule, a node would begin to keep SYNs when it suspects a peer. That is too late for a third of the SYNs
// of a failover.
//
// So a node keeps packets for the buckets that the plan would give it at their owner's death. Of N nodes, each does so
// for one Nth of all clients. During a drain it adds the buckets that it would get after the drain, because connections
// outlast the drain in which they begin. See [planner].
//
// A failover must not wait for this work. So the node plans when the map has come to rest, and writes the result apart
// from any map. A bucket may get another successor whenever a node joins, leaves or returns. Each state takes one plan
// for each other owner. The plans for the time after a drain are made once, however many entries end that drain.
//
// # K3: A SYN is kept for a few seconds, unless it could run a request twice
//
// Without this rule, a successor releases a SYN that its client has long given up. Or it releases one with data, whose
// request the dead node's server has run already: such a connection is accepted before the handshake ends.
//
// So a SYN is kept for 4 L, at least 1 s and at most 3 s. A FIN, a RST or another SYN of its flow cancels it. A SYN
// with data or a TCP Fast Open cookie never passes. The queue is read only every 100 to 250 ms, so a packet may exceed
// its limit by that much. See [ledger.observe].
//
// `keep_syns` is the node's budget of SYNs a second. It may keep twice as many FINs and RSTs, and twice as many
// datagrams. A client also waits for its own retransmission if:
//
//   - the failover takes longer than that limit, as on a slow disk;
//   - the service has `mac_mode: unicast` or `active: one`, or a node has no packet queue;
//   - the shares have changed a moment ago, or a third node still drains the bucket;
//   - a crashed agent is back after its lease has ended, but before a failover, so that nobody has kept the SYN;
//   - with `grace: 0s`, the voter of two nodes has died, and its peer accepts the request just before its own lease
//     ends. It then drops the server's reply.
//
// # K4: A kept SYN passes only after its owner's death
//
// Without this rule, n2 keeps a SYN that n1 accepts. The bucket moves to n2, which releases the SYN. Its SYN-ACK leads
// to a reset of the connection, although n1 lives.
//
// So a node releases a packet only if all of this holds (see [ledger.fateOf]):
//
//   - It has a lease and owns the bucket, with no former owner left but fenced ones.
//   - The node that owned the bucket when the packet came has died since, by the log or by this node's claim. If that
//     was this node itself, it has neither died nor heard its peer claim: it has only lacked the lease. One of two
//     nodes that has just started must have heard its peer, or have listened for a lease.
//   - No third node has had the bucket then or in between.
//   - The packet did not come during the claim of a last node, which serves all buckets.
//   - The node is not on guard, that is, in doubt whether clients reach it (S17). A released packet would count as a
//     client.
//
// A released packet meets all rules again (NF_REPEAT). So two nodes never serve one bucket because of it, wherever the
// agent is paused. If the dead node had replied to the SYN, the client rejects the second SYN-ACK, and the server
// accepts nothing.
//
// Limit: with nf_conntrack_tcp_be_liberal, a successor may reset a connection that began in the last 4 L before a
// hiccup. `keep_syns: 0` avoids that.
//
// # K5: The successor has a dead node's connections reset
//
// Without this rule, a client that only reads waits for hours, until its keepalive finds that the server is gone.
//
// So the successor remembers each connection of which it has seen the SYN and no end. When it owns the bucket, and the
// drain or the grace is over, it tickles the client: it provokes an ACK, to which the kernel replies with a reset. That
// includes a finished drain, because the former owner may have failed to reset a client. See [ledger.firstTickles].
//
//   - A tickle is a bare ACK, and a SYN-ACK that acknowledges too little. Linux's NAT passes only the SYN-ACK. By its
//     source, pf passes only the ACK, and only if the client has sent less than 64 KiB.
//   - Each client is tickled four times, a second apart, at up to 10,000 clients a second.
//   - After a drain, ports that conntrack knows are left out, because a client may use its port again. A tickle's own
//     conntrack entry lasts a second, and a SYN replaces it.
//   - On guard (S17), and while a grace waits for a client (G3), the node sends only the SYN-ACK, to eight clients a
//     second. Clients that only read would never end that wait otherwise.
//
// Limits:
//
//   - The successor knows at least the newest 50,000 open connections, but none from before its agent started or it
//     became the successor.
//   - If a dead node's bucket goes to a third node or still drains, the successor forgets the connections whose SYNs it
//     still keeps. The next owner may accept them.
//   - A client that gets no tickle is reset when it sends: with a grace, at its first retransmission after one lease.
//   - One of two nodes cannot tell a dead peer from one that is cut off. Once it has heard clients and no peer, it
//     resets their idle connections in both cases.
//   - The successor hears only the client, so it takes a client's FIN for the end of a half-closed connection.
//   - A node may die while another one still drains buckets that it had handed to it. The dead node's clients in those
//     buckets get no reset until the drain ends.
//   - A new hash, or the removal of the service, makes the successors forget all connections.
//
// # K6: Datagrams are kept only by choice
//
// Without this rule, a server gets a request that the dead node has already served. No handshake shows that.
//
// So datagrams are kept only for a service with `udp_repeat`, and pass only within 2 L + 50 ms, which covers an
// ordinary failover. See [ledger.release].
package successor
