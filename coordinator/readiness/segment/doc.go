// Package segment tests all the time whether clients can reach this node. A port can have a carrier and still reach no
// client, and a health check cannot see that: it asks the server from the same machine.
//
// Each node sends a beacon to the virtual IP once per interval, as a client would, and listens for its peers' beacons.
// The interval is 200 ms, or a fifth of the lease if that is longer. Times in seconds below are for 200 ms. A node that
// misses a peer's beacons asks that peer for a [Report] over TCP. Both then watch for client traffic and probe their
// default gateway, to find out which of them is on the wrong side. That node yields: it reports a fault to package
// readiness, and the leader moves its buckets. The test changes nothing else, so it cannot break I1.
//
// A path is what the node has seen on the way to one virtual IP. The test covers eight addresses, fewer above eight
// nodes, and one in each further network. All other addresses share the verdict of the first one in their network.
//
//   - monitor.go has the loop, targets.go picks the addresses, and beacons.go is the side towards package beacon.
//   - peers.go and via.go exchange reports. observe.go, gateway*.go and link_return.go look for clients and the
//     gateway.
//   - judge.go, relay.go, size.go, route.go and route_clients.go find faults, and decide.go acts on them.
//     route_peers.go has what peers tell each other of their clients.
//   - signs.go tells package clustermac of lost beacons, and alone.go has rule N9.
//   - client_contact.go and delivery.go move nothing. They tell a grace whether clients can reach this node (G3, O9),
//     and the survivor whether this node drops the segments of its connections (S21).
//
// [Monitor.Run] takes one step per interval, and starts a goroutine for each request to a peer. One mutex guards paths
// and peers. The bus takes that mutex under its own lock, so the Monitor never calls the bus while it holds the mutex.
//
// # N1: Beacons count as lost only if their sender confirms that it has sent them
//
// An agent that is paused or restarts sends no beacons, and every network loses a few. Without this rule, each restart
// would look like a broken switch port, and would move buckets.
//
// So beacons count as lost only if none came for five intervals, and their sender says over TCP that it has sent four
// in that time. See [path.confirm].
//
// # N2: Clients and the gateway show which node is cut off
//
// Three of five nodes are behind a switch whose uplink dies. They still hear each other. If the majority won, the only
// two nodes that clients can reach would yield.
//
// So of two nodes that have lost each other's beacons, the node yields that gets no client traffic while its peer does.
// If traffic does not tell them apart, the node yields whose gateway is silent while the peer's replies. Only evidence
// from after the start of the fault counts. That takes up to 3 s. See [judge].
//
// With `active: one`, only the gateway counts, because clients come to the active node alone. Two nodes cannot tell
// which one is cut off while there is neither a gateway nor client traffic.
//
// # N3: Without such evidence, a deaf or mute node yields
//
// A switch stops delivering the cluster MAC to one port. The gateway still replies there, and no client happens to
// send. Without this rule, that node would keep buckets whose clients cannot reach it.
//
// So a node also yields if it hears no node, or if no node hears it, while a peer is shown to both send and receive.
// The conditions exclude each other, so two nodes never yield to each other. See [judge].
//
// # N4: A node yields only to a better node that can take the service
//
// If all nodes fail the test, or the only better node is out, then to yield would leave the clients with no node.
//
// So a node gives up a service only if a better peer is in, and is ready for that service. The fault must be found in
// two steps in a row. Otherwise nothing moves, and the status warns. A node that passes the test again returns as after
// a failed health check. See [Monitor.compareWithPeers].
//
// With role_by: hook, a peer whose server has failed is ready again after a hold-down, although nothing has shown a
// repair. Such a peer is no better than a node whose route is only unproven (N5). It gets another try if clients fail by
// that route, or if the route has changed since the server's failure.
//
// Limit: with role_by: hook and only UDP, a node whose route fails its clients takes over from a failed server. It
// keeps the role, and the status only warns.
//
// # N5: A node yields if its default route harms clients
//
// A node loses its default route, or a VPN takes it. Requests from routed clients still arrive, and beacons pass, but
// the replies never reach those clients.
//
// So a node yields to a peer with a better default route. From worst to best, the ways are: no route, a tunnel, another
// card, and the virtual IP's own interface. A worse way must be seen in four look-ups in a row, because tools replace a
// route by deleting it first. The node's open TCP connections drain.
//
// Served clients outweigh that fact (F4). The node looks up the route to each of them: the hosts that were sampled in
// the last 3 minutes and those with a connection. Without any, it takes older ones and the clients of its peers.
// Nothing moves if no client's replies take the default route. Nor does anything move if a client completes a TCP
// handshake or acknowledges data over a detour. Served clients also speak for the other virtual IPs of their network.
//
// Otherwise it matters since when the node has the route:
//
//   - It has got worse while the agent runs. Clients get 2.2 s to show that they are served, or 3.4 s on an active node
//     and on one that has just got its first buckets. Then the node yields, also if nobody knows a client.
//     A node without flows does not wait.
//   - The agent has found no route or a tunnel at its start. The node yields only if a known client needs that route.
//   - The agent has found another card at its start. That is a warning. The node yields when a client repeats its SYN
//     before one is served. That failure may have another cause, so the node returns for a trial after the hold-down
//     of H5.
//
// The node returns when the route changes, when those clients get a route of their own, or when no better peer is
// left. It then has a warning, which is critical for a tunnel that takes clients' replies, and if two clients get no reply that
// were served before. See [route.harms] and [path.routeWarnings].
//
// Limits:
//
//   - UDP and idle connections cannot show that replies arrive, so their node yields for a new detour that works.
//   - Nor can UDP show that replies are lost, so a wrong card that the agent has found at its start is not cured.
//   - A route that is wrong from the agent's start fails its first clients, unless it is a tunnel or missing, and a
//     peer knows such a client.
//   - If a detour breaks after it has worked, only package handshake finds that.
//   - Hosts that the firewall refuses are no clients. They do count where rp_filter would drop them, because nothing
//     tells the two cases apart.
//   - If all nodes have their only default route on another card, nothing warns. `earshot check` names each detour.
//
// # N6: One node probes the gateway for all
//
// The nodes' common switch loses its uplink. No beacon is lost, so without this rule the status would say healthy while
// no client reaches the cluster.
//
// So among the nodes that hear each other and have a default route, the first by name sends the gateway an ARP request
// or a neighbour solicitation once a second. These are broadcasts, so their number must not grow with the cluster. An
// entry node probes, too, and so does each node until its first reply. After five requests without a reply, the status
// warns. When the gateway is back, entry nodes announce their addresses, because the gateway may have missed a new MAC.
// See [Monitor.probeGateways].
//
// A switch that reboots may take all links, so that no node probes. So a leader whose link is back warns at once, until
// the gateway replies or a peer has taken the probe over. It does not warn if it has kept its lease and a peer has kept
// its link. See [Monitor.followLinks].
//
// The test sees no fault beyond the gateway, and none where the default route uses another interface.
//
// # N7: Beacons of full size test the MTU
//
// A switch port has too small an MTU. Handshakes and beacons pass, so clients connect, and then hang.
//
// So every fifth interval each node also sends a beacon that is padded to the smallest MTU of the nodes. Its small
// beacons say how many full ones it has sent.
//
//   - A node warns if it misses six full beacons of a peer in a row.
//   - It yields if it gets the full beacons of no peer, while two peers get some. That takes up to 8 s, and its open
//     connections drain. Of two nodes neither yields, because either port may be the faulty one.
//   - It stops reporting that it gets some two beacons before that, so that no node yields if all ports drop them.
//   - The link counts as lossy after four gaps in the count, with less than 20 full beacons in a row between them.
//     At 20 % loss that takes about half a minute. Package clustermac then finds the cause, and warns.
//
// See [Monitor.judgeSize] and [fullBeacons.note].
//
// # N8: A node that is cut off waits for news of a repair before it gives up its flows
//
// The move of a node's buckets is late, and its port is repaired just before that move. The node accepts connections
// again, but no beacon has shown the repair yet. Without this rule, it would give up these healthy connections.
//
// So a node that is cut off gives up its flows no earlier than three intervals after its last release of buckets. If
// the fault had lasted 15 intervals by then, peers are asked less often, and the wait is eight intervals. Package
// handoff does the waiting. See [RepairTime].
//
// # N9: A node that serves alone gives clients its own MAC
//
// A switch isolates two nodes from each other, but not from the clients. Each takes over, both answer each SYN, and the
// slower one resets the connection. Nobody is served. With VRRP, each client's ARP cache picks one node.
//
// So a node gives its own MAC for a virtual IP when it has served alone, and has heard no beacon for 7 s, or for a second
// longer than the grace. That time starts again when a silent gateway is back. It still accepts the cluster MAC.
// It keeps giving the cluster MAC if it cannot serve, if its peers were stopped on purpose, or if neither its gateway nor
// a client has reached it: a node that only sends would draw all clients. See [Monitor.needsOwnMAC].
//
// The first beacon of a peer ends that, long before the peer gets buckets. The node announces the cluster MAC, and also asks
// its neighbours from it, because some ignore announcements. The probes of a peer that starts get the cluster MAC or no reply
// throughout, so it sees no address conflict.
//
// Limits: a router with a static entry for the cluster MAC still reaches both sides. Without a gateway, the first clients of
// an idle site do, too. A side that loses power cannot send its clients back, as an agent that ends does. They wait until they
// ask again, as with VRRP.
//
// # U10: Of two nodes that cannot relay to each other, exactly one yields
//
// With `mac_mode: unicast`, the entry node relays each client's frames to the bucket's owner. A switch that isolates
// ports or filters source addresses drops these frames. Both nodes keep their leases, and the owner's clients are lost.
//
// So for a unicast address, beacons travel as relayed frames do: to each node's MAC, from a foreign source address, and
// at the smaller MTU of the two nodes. A peer that reports no MTU counts as having 1500. If such beacons are lost (N1),
// one of the two nodes yields (N4), even without evidence, because a node that serves alone needs no relay. The first
// of these that tells the nodes apart names the one that yields:
//
//  1. Its gateway does not reply.
//  2. Without a gateway: only its peer gets client traffic.
//  3. It reaches fewer nodes.
//  4. It has yielded already.
//  5. Its peer is the entry node.
//  6. It is the last by name.
//
// Its open flows end only if it is cut off from the entry or the gateway. While beacons are lost, the nodes also send
// short ones. These decide no verdict, but show that flows can drain. The same fault often keeps the two agents from
// talking, so they also ask each other through a third node. See [judgeRelay] and [Monitor.keepsFlows].
package segment
