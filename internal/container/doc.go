// Package container finds the server behind a port that DNAT or an engine's proxy leads elsewhere, and lists its
// sockets. A [Finder] remembers where one port leads, and finds a container again that was made anew.
//
// Be aware:
//
//   - It asks no engine, and enters no namespace. CAP_NET_ADMIN and CAP_NET_RAW are enough.
//   - It follows this machine's own packets, so it misses DNAT that only packets of other machines pass.
//   - A server counts as gone only on evidence. What cannot be found out is [Direct] or [Hidden].
//   - Each Finder has a mutex, which is held for a whole look. All share one census of the machine's processes.
//
// # How a port is followed
//
// A machine that forwards packets sends a tracer to its own port, and looks it up in conntrack. A tracer is a packet
// with a wrong checksum: NAT translates it, and the receiving kernel drops it and counts it in InCsumErrors. That
// counter shows which namespace has the server. A proxy's target is read from its arguments.
//
// The search is repeated at each look while the server fails, and then at doubling intervals: up to 5 s for a container
// whose sockets are seen, otherwise up to 5 minutes. A changed DNAT rule may go unnoticed for that long. A TCP server
// that cannot be seen gets a SYN at each look, and no complete handshake.
//
// # What a socket check can find
//
//   - Behind DNAT or docker-proxy to a container on this machine: a dead server and a hung one.
//   - Behind pasta: the same, unless another container listens on the same inner port.
//   - Behind DNAT to sockets that cannot be seen: a dead TCP server, and a UDP port that is not published any more.
//     That applies to another machine, to a container with NAT of its own, and to any container if the agent runs in
//     one without `--pid host`.
//   - Behind another proxy, such as rootlesskit, rootlessport or slirp4netns: only that the proxy has ended.
//
// A port is not followed if DNAT leads to another port of this machine, or past a socket of this machine to anything
// but a bridge of containers.
//
// # A firewall that drops outgoing packets
//
// If this machine's firewall blocks its packets to a container, as `ufw default deny outgoing` does, they go to the
// published port instead. If that is blocked too, or only docker-proxy leads there, the sockets of the one container
// with that address decide. A container with NAT of its own then counts as gone, and one that cannot be seen as alive.
//
// IPv6 clients of a container without IPv6 all need docker-proxy, which such a firewall blocks, too. So that server
// counts as gone.
package container
