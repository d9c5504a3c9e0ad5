// Package protocol has the messages between nodes, and the times that follow from the lease.
//
// The messages are JSON over HTTP. Releases of different ages exchange them, so JSON names never change, and some
// differ from their Go names. [ProgressBoard] collects how far each node's kernel is. The package starts no lasting
// goroutine, and its locks are never held across a call to another package.
//
// # Times
//
// L is the configured lease, 300 ms by default. [Timing] derives most of these times. Package transport paces Raft's
// heartbeats and elections, and package survivor has the times of beacons and claims.
//
//	L/7       the leader sends a heartbeat, with which the nodes renew their leases
//	L/6       a node that gets no heartbeats renews its lease
//	0.45 L    a follower without a heartbeat looks for another leader
//	L - L/10  a node's lease ends, counted from its request; the margin is at least two kernel ticks and 1 ms
//	L + L/50  the leader declares a silent node dead, counted from the arrival of that request
//	L         a new owner asks the former owners about each new flow of a bucket
//	2 L       a commit may take, before the leader considers stepping down
//	10 L      a leader that has just started waits for nodes without a lease; one of two nodes with
//	          `quorum_loss: survive` waits only as long as it would before a takeover
//	200 L     a dead node keeps its vote, and at least a minute, unless it was taken out
package protocol
