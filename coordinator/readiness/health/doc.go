// Package health checks the servers of this node. A check makes an attempt at each interval, a [Verdict] sums up the
// results, and a [Monitor] runs the checks of all services.
//
// spec.go builds a check from its config, and each kind of check has a file. monitor.go runs the checks, and verdict.go,
// replica.go, wrong_check.go and rank.go judge their results. Each check has a goroutine, and each attempt one more. The Monitor's mutex guards
// the verdicts, and is not held during an attempt or a callback.
//
// Be aware:
//
//   - The package knows no clusters. Package readiness acts on the verdicts: after a restart of the agent, a node that
//     was serving keeps its buckets until the first verdict. Other nodes get buckets only after a first success.
//   - Every response is read up to a bound (maxAnswer and the like). A longer one is a failure.
//   - Attempts of a check never overlap. One that cannot be ended, such as reading a file on a dead network disk,
//     counts as a failure until it returns.
//   - Programs run without the agent's high priority, and all that they start is killed when the attempt is over.
//   - Until a check passes, a server that refuses connections is probed every second, whatever the `interval`. So is
//     one that times out before the first verdict. These extra attempts do not count for `fall`.
//   - A database's response that it is a replica counts at once, whatever `fall` and `grace`, and only until the next
//     attempt. Of several checks one is enough, unless another finds the server dead.
//
// # O13: On a standby, a socket check goes by the port's other sockets
//
// With `active: one`, only the active node has the virtual IP. BIND opens its socket for an address when the address
// appears. Without this rule, BIND fails its check on every standby, and none ever takes over.
//
// So a node that lacks the address passes a `socket` check by the other sockets of the port, if their process has a
// socket at a port of DNS or NTP. Where the agent may not see processes' files, their cgroup stands for the process. Of
// loopback, only 127.0.0.1 and ::1 count. So does any socket that is bound to an interface. A node that gets the
// address waits 5 s for a socket there.
//
// A server that ignores the address must not get the role again and again. So a socket does not count if it was there
// when the check failed with the address, or if another cgroup had the socket of the address. See
// [standby.acceptingSockets].
//
// # Busy servers
//
// To take a busy server out does harm: its load moves with its buckets, and overloads the next node. So an attempt that
// times out is excused while the server's TCP connections show that it is working. The status warns with `server_busy`
// instead. See [busyTolerance.judge].
//
//   - A `socket` check that finds a stalled queue is excused if the server has read requests that it has not answered
//     yet, or sends data. It must accept a client at least every 30 s, and leave no request unread on a connection that
//     it has served.
//   - A network check that times out is excused while clients wait in a queue that a `socket` check of the service
//     watches. That check then decides.
//   - For 10 minutes after the server has recovered from being late, either is excused if the server still holds
//     connections or requests, and has passed the check in the last 30 s. Beyond that time, a network check is excused
//     only while the server answers some clients and all other nodes that serve are overloaded, too. A standby
//     counts as overloaded for 10 minutes after it has failed.
//
// So a server that accepts every connection, such as a proxy, is taken out the first time that it is overloaded. If it
// recovers without its clients, it keeps them the next time. Limits:
//
//   - A server that deadlocks with requests in hand looks busy for up to 30 s.
//   - Only connections to the virtual IP count, and a message that needs no response looks like a request for 30 s.
//   - In a container, so does a request that was answered late, and TCP keepalives prolong that time. All connections
//     through an engine's proxy count.
//   - UDP servers show no such evidence.
//
// # C1: A check that fails on all nodes is suspect only if the server turns it away
//
// No node can tell whether clients get what the check gets, and to count their bytes would take a TLS handshake for an
// answer.
//
// So only the check's own answer counts. It is suspect for an HTTP status from 300 to 499, a TLS alert and DNS REFUSED,
// and for a refused connection while a `socket` check passes at that port. The status then warns with `check_suspect`.
// Each other failure is an outage. See [service.isTurnedAway].
//
// Limits: a server that serves its clients, and closes or ignores the check, counts as an outage. So does one with a dead
// port that no client uses. One that gives all clients status 404 has only the warning.
//
// # C2: Of failing servers, those that answer come first
//
// A check that fails on all nodes must not hide what the others find.
//
// So a server counts as alive while any of its ports listens. Among living servers, the leader prefers the fewest
// ports that do not listen, then the fewest that close connections, and then the fewest failing checks. A port that is
// dead on all nodes adds the same to each. See [service.countGrades].
//
// # Servers in containers
//
// A `socket` check follows a port of the service to its server, and reads that server's sockets in /proc. Package
// [container] says what it can see.
//
// While the check neither sees nor hears its server, it passes, and the status warns with `check_blind`. A check in the
// port's protocol ends the warning. So does an `exec`, `process` or `file` check, or one at a port outside the service.
// See [service.blindPort]. Such a server may also be in a container that is still starting, so the check first keeps
// its state for up to 10 s.
package health
