// Package clustermac changes an address to `mac_mode: unicast` if clients cannot reach its cluster MAC.
//
// The other detectors compare nodes, and move clients to a better one. They find no better one if the switch or the router
// fails all nodes alike. But they report a [Sign]: beacons or pings are lost, or a host keeps asking for the virtual IP. The
// [Watch] then runs the network test of `earshot check`, whose result package netcheck judges.
//
//   - watch.go has the loop, and evidence.go decides.
//   - fallbacks.go remembers the changes that the cluster has made by itself.
//
// # U12: The cluster falls back to unicast only after several tests
//
// A querier comes to a Linux bridge, a switch stops flooding, or a new router refuses multicast MACs. Nobody is served, and
// `mac_mode: unicast` would cure that. But a switch that reboots also loses frames, and the mode never changes back.
//
// So a sign changes nothing by itself. The mode changes if all of these hold ([evidence.isDue]):
//
//   - Each test has found the fault for 6 s, or for 3.5 s if the gateway has shown it for some seconds before.
//     That ends before a TCP client's sixth retransmission, 12.6 s after the fault.
//   - All living nodes have taken part in the last test, and frames with a foreign source address passed between them.
//   - Each node's kernel can relay, and there is a quorum. The change is an ordinary one (U9).
//
// Otherwise the warning says which of these is missing. The first living node by name tests at once, and each further one
// 3 s later, because a node takes part in only four tests at a time.
//
// Limits: a node without a living peer has no beacons, so it notices a switch only by the gateway's replies to pings (H9).
// With `watch_handshakes: false`, only `earshot join` notices a router. A switch that
// delivers the cluster MAC to some nodes is a fault of the others' ports (N2). A limit on multicast at the router's
// port spares the beacons, so nothing notices it. A host other than the default gateway causes a
// fallback only where there is no gateway, and no node's ARP reply reaches another.
//
// # U13: Only a command undoes a fallback
//
// The services are in a file that says `mac_mode: multicast`, or nothing. Without this rule, the next `earshot apply` would
// cause the outage again.
//
// So files count as if they said `unicast` for such an address. The log cannot say which changes were fallbacks, because the
// previous release must read it. So each node keeps them in a file, and tells them to each node that joins or returns. A
// [Fallback] names the index at which the address became unicast, and so ends with the next change of its mode.
package clustermac
