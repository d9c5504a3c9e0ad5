// Package transport carries all TCP traffic between nodes: Raft's calls, the HTTP API, and invitations.
//
//   - A [Port] listens and dials. Both ends of each connection prove the cluster [Key].
//   - A [Transport] connects hashicorp/raft to the port, and repairs what the library gets wrong. It also carries the
//     leases in Raft's heartbeats; see heartbeat.go.
//   - An [Invitation] hands the key to a machine that knows a short [Code].
//
// [Port.Run] keeps a goroutine for each connection. Each helper of a Transport, such as [pace] or [commitNotifier], has
// its own mutex.
//
// # What the key protects
//
// The port speaks TLS 1.3, with certificates that both sides derive from the key. Without the key, nobody can read or
// change the cluster's state (I7). With it, a program can be any node.
//
// Beacons on the clients' network are numbered, and signed by HMAC-SHA-256 with [Key.ForBeacons]. So no other host can
// forge one, and a replayed beacon counts for a moment at most.
//
// The code of an invitation is a secret, too. It gives the key to one machine. Until that machine has joined, it can
// ask again with a random [Ticket], which `earshot join` keeps in /run/earshot.ticket.
package transport
