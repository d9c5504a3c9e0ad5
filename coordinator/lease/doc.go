// Package lease keeps this node's lease: its right to serve clients.
//
// The kernel has one lease for all services. It is an nftables element with a timeout, so it ends on time even if the
// agent hangs or is dead. The leader gives a node's buckets away only after that time. Below, L is the configured
// length of a lease, 300 ms by default.
//
// A lease has one of five sources. These files have their conditions:
//
//   - grants.go: the leader grants it. That is the ordinary case.
//   - restart_lease.go: the leader commits a long one, under which the kernel serves while the agent restarts.
//   - promised.go: a majority of the voters promises it while no leader does. Package promise collects the promises.
//   - claim.go: the node gives it to itself when its peers are gone. That is two sources, which package survivor
//     decides by two protocols: the claim of one of two nodes, and the claim of the last node of a larger cluster.
//
// held.go has the state of the kernel's lease, and [Holder.setLease], the only function that changes it. A process
// that starts may also inherit the lease of the previous process.
//
// # Parts
//
// The [Holder] renews the lease. At rest, requests and grants travel with Raft's heartbeats (exchange.go). Without
// those, [Holder.Run] sends a request every L/6, each in a goroutine of its own, of which at most two are open to one
// leader (renew.go). Three more goroutines send news to the leader, install the grants of heartbeats, and take a
// restart lease when the leader asks for that.
//
// One mutex guards the state of the Holder, and is held while the kernel's lease is written. The reply to a heartbeat
// never waits for that mutex.
//
// The [Voter] is independent of the Holder. It confirms to a leader that no newer term is known here (P2, P6).
//
// # P1: A lease counts from its request
//
// Node n2 asks for a lease, and the grant is delayed by 200 ms. If n2 then served for a whole L, the leader would have
// given n2's buckets to n1 before that time is over. Both nodes would serve them.
//
// So a lease ends L - M after the node sent the request ([Holder.leaseOf]). The margin M allows for the kernel's timers
// and for clocks that are being corrected. It is L/10, but at least two ticks of the kernel and 1 ms. The leader counts
// from the arrival of the request, and waits for L + L/50.
//
// Restart leases and promised leases count from their requests, too.
//
// # P3: A lease is tied to a map
//
// Node n2 is declared dead, and n1 gets its buckets. Then n2 returns, and gets a lease before it has read that log
// entry. Its kernel serves by the old map, beside n1. The same happens to a node that replays its log after a reboot.
//
// So each grant names a log index. The grant waits until the kernel has a map of at least that index, and at least as
// new as the node's own last death. See [lease.hasMap] and [Holder.install].
//
//   - A first grant names the newest command in the leader's log. A new leader grants nothing before it has applied an
//     entry of its own term.
//   - After that the node may go on under the map that it has ([Holder.GoesOn]), because no other node opens its
//     buckets before it has released them (P13). That ends when the node dies, or learns that it was rolled back (V2).
//   - A claim takes the map out of the kernel, so the next grant is a first one. It confirms the map also if it has
//     expired while the claim ran on ([Holder.EndClaim]).
//
// # A restart
//
// An agent that restarts is away for much longer than L. With an ordinary lease, each upgrade would cause a failover.
//
// So an agent that stops asks for a lease of `restart_lease` ([Holder.TakeRestartLease]). The leader commits that to
// the log before it grants it, so that every later leader waits as well. Meanwhile no bucket moves in which the node
// has flows, because it could not release the bucket. The next process inherits the kernel's lease, and replaces it
// with an ordinary one when it has written its first map.
//
// If restarts take the quorum away, the nodes that keep running take restart leases, too (P33, peer_restarts.go).
//
// # S2: A restart lease only replaces a lease that still runs
//
// One of two nodes gets a restart lease granted, and its agent is suspended before it installs that lease. Its ordinary
// lease ends, and the peer claims (package survivor). The agent goes on and installs the restart lease, which is long
// enough to be still valid. Both nodes serve.
//
// So a node whose peer may claim installs a restart lease in a kernel transaction that fails unless the old lease still
// runs.
package lease
