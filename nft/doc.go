// Package nft is the data plane of a node: it makes the kernel serve the virtual IPs. A
// [spec.Ruleset] says what the node is to serve, and [Plane.Apply] brings it into the kernel. The
// parts of the kernel have packages of their own:
//
//   - rules: the nf_tables tables, with the map and the lease
//   - iface: the virtual IPs on interfaces, with their MACs
//   - queue: packets that wait until another node has been asked about their flow
//   - conntrack: the flows that this node has
//   - frames: announcements, address conflicts, beacons and test frames
//   - gate: XDP programs that drop foreign frames before the rules see them
//   - conn and sysctl: netlink sockets, and settings of the kernel
//
// DESIGN.md has the facts about the kernel that these packages rely on.
//
// Be aware:
//   - The kernel works without the process. Rules, addresses and a running lease stay when it ends,
//     and the next process goes on with them.
//   - Only one process may call Apply and Lease in a network namespace.
//   - Somebody else's changes in our tables are undone. Other tables are left alone.
//   - A UDP server that listens on all addresses replies from the node's own address. It must
//     listen on the virtual IP, or use IP_PKTINFO.
//
// # S11: The rules of a claim are no map
//
// A node serves by a claim (package survivor), and its agent crashes. The next process finds rules that accept all
// buckets, and would take these for its own.
//
// So the rules of a claim have no map index, and a process that finds such rules ends the kernel's lease. Clients
// therefore wait about two leases when a claimant's agent restarts.
package nft
