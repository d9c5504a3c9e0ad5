// Package firewall acts on what this node's own firewall does to the ports of its services. That needs no client.
//
// The [Monitor] reads the rules as `earshot check` does: at the start, and after each change. That covers nftables,
// iptables, ufw and firewalld, and the TCP and UDP ports that a service names. A node whose firewall closes a port
// yields the service: it reports a fault to package readiness, and the leader moves its buckets. The Monitor changes
// nothing else, so it cannot break I1. With `watch_handshakes: false` nothing can disprove a reading, so it only warns.
//
// Each step turns the rules into findings (readings.go), adds what servers and clients show (monitor.go), asks the
// peers (peers.go), and decides (decide.go). [Monitor.Run] takes all steps, and a second goroutine waits for changes of
// the rules. There is no lock: other goroutines read the results through atomic pointers.
//
// A reading runs `nft` and `iptables-save` at normal priority. Readings take at most 2 % of one CPU, so they are late
// beside a firewall that changes all the time. Each change of the ruleset restarts a listing. A reading fails after 5 s
// of such restarts, as on an old kernel, or after a minute. The agent then logs that, and tries again a minute later.
// The reader takes 32 named sets of up to 1,024 addresses or 512 networks each. It skips a longer block list, unless
// that is written into the rules themselves.
//
// # F1: A closed port counts at the start, or when it lasts
//
// Many firewalls drop everything for a moment while they load their rules. If that counted, each reload would move
// buckets. But a node that boots with a closed port must not get buckets at all.
//
// A port is closed if every way through the rules drops the first packet of every host that is not a node. Rules that
// admit or ban some clients, depend on a mark, a rate or an ipset, or drop only replies do not close it: package
// handshake sees their effect. A closed port counts:
//
//   - at once, in the agent's first reading;
//   - later, when two readings 1.5 s apart find it. That time begins anew when the port's server starts, because
//     whatever starts the server may open the port next;
//   - after 3.5 s on the active node of `active: one`, if its open connections pass, because a move resets them all;
//   - after 30 s while firewalld or ufw shows that it reloads, even at the start. firewalld with iptables does not
//     show that. With equal peers, package handshake still counts the clients that fail meanwhile.
//
// Buckets come with the lease. So a node that has services asks for its first lease only after the first verdict, or
// after waiting 1 s for it. See [finding.lasted] and [Monitor.Pending].
//
// # F2: A node yields a closed port to a peer that has it open
//
// Node a closes TCP 53, and node b closes UDP 53. If each yielded for its own closed port, no node would be left.
//
// So a node with a server at a closed port yields only to a ready peer that has this port open, and closes no port of
// the service that this node has open. That takes up to 5 s, and the node returns when the port is open. A peer that
// cannot report its firewall counts in these cases:
//
//   - It has served clients at the port.
//   - It is ready, and its answers time out. This node's firewall may be what drops them.
//   - The log already has this node's yield.
//
// A node whose peers are gone yields to none, so that it may claim. An active node whose open connections pass begins no
// yield after it has lost its leader. That yield would reach the log with the repair, and reset them for nothing. See
// [decisionInput.hasBetterPeer].
//
// # F3: Without a better peer, the status warns
//
// If all nodes close the port, a move cures nothing. But the operator must learn that clients fail.
//
// So the status has the critical warning port_closed. It has the milder port_restricted if the node has no buckets, if
// it still serves its open connections (F4), or if the rules admit the other nodes and no client has come: the nodes
// may be the only clients. A port that is exempt from connection tracking moves nothing either, and gives
// port_untracked. See [decisionInput.warning].
//
// # F4: A closed port or a route moves nothing while the node's clients are served
//
// The reader does not see all that the kernel does, so a port that looks closed may serve clients well. The same holds
// for a default route that looks wrong. A move would then reset connections for nothing.
//
// So clients outweigh the reading:
//
//   - A client that is served at the port voids the finding. For routes, package segment does the same (N5): a client
//     that gets replies by the detour voids it, and so do clients of which none takes the route.
//   - If the rules pass open connections, and one of them has got data since, the node keeps the service until a new
//     client fails. An idle connection shows nothing.
//   - With `role_by: hook`, a standby is judged only after the hook has made it active, because the hook may start a
//     container or open the port. If the node yields then, it stays out until the port is open.
//
// See [Monitor.factOf] and [Monitor.isUsed].
package firewall
