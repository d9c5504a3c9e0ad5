// Package conntrack counts, looks up, deletes and resets the flows of this node.
//
// It has two sources. Conntrack, the kernel's table of flows, knows all protocols and all address translations, but it
// can be flushed. The sockets know each TCP connection of this network namespace, but none of a container. A connection
// that the node only translates and forwards is a [natFlow].
//
//   - count_linux.go, busy_linux.go, lookup_linux.go, udp_linux.go and steps_linux.go read flows.
//   - delete_linux.go and restore_linux.go keep conntrack in line with the buckets and the sockets.
//   - reset_linux.go destroys sockets. forwarded_linux.go, redirected_linux.go and untracked_linux.go end connections
//     that have no socket here.
//   - entry_linux.go and requests_linux.go speak ctnetlink.
//
// The package starts no goroutine. A [Table] has two netlink sockets, each with a mutex: one for dumps and changes, and
// one for look-ups, which must not wait for a dump.
//
// # Conntrack remembers too long
//
// Conntrack knows a UDP flow for up to two minutes after its last packet. A bucket moves away and returns within that
// time. Its owner in between drains the flow, but this node knows the flow, too, and both would serve it. So a node
// deletes the entries of the buckets that it has given up. See [Table.Delete].
//
// Closed TCP connections to the services expire after 10 s, because the rules give them a timeout of their own.
//
// # G8: Missing entries are restored from the sockets
//
// In a bucket that two nodes share, and without a lease, the rules know a connection only by its conntrack entry.
// Somebody flushes conntrack, as some firewalls do when they reload. Without this rule, each such connection would
// hang.
//
// So the agent makes the missing entries anew from the sockets. See [Table.Restore]. The entry depends on the socket:
//
//   - A socket that a program holds, or that waits in the accept queue, gets an established entry.
//   - A closed socket with something left to deliver gets an ended entry. An established entry could outlive the
//     socket, and match a later connection from the same port, against G9.
//   - A closed socket that has delivered everything gets no entry.
//
// Restored entries ignore TCP windows, which are not known. A container's sockets are not restored, so a move breaks
// the connections that conntrack has lost. `earshot check` warns of a nearly full table and of short timeouts.
//
// # K7: Both ends of a connection behind DNAT are reset
//
// A node gives up a connection whose server runs in a container. It has no socket to destroy, and a reset needs the
// exact sequence number, which conntrack does not report. Without this rule, the server and an idle client would both
// keep the connection for ever.
//
// So the node makes one end reveal the numbers. See [Table.abort] and [tcpreset.Aborter]:
//
//  1. In the client's name, it sends the server up to four FINs outside of the window, and then a SYN. A conntrack in
//     the container passes at least one of these, and the server replies with an ACK.
//  2. With the numbers of that ACK, the node resets the server and then the client. Firewalls pass an exact reset.
//  3. A client that has missed up to 1 MiB of data refuses the reset with an ACK, and gets a second one.
//
// If the server is silent for 100 ms, the node probes the client with bare ACKs instead. It does not with `active:
// one`, where the next active node would have to wait for that.
//
// The server comes first because its numbers cannot hit a later connection from the same port. The client's numbers
// can, if this node has missed the end of the earlier connection.
//
// Limits: the probe of the client fails with `xdp`, behind a firewall that checks TCP windows, and if the client is
// over 300 ms away. With one active node, the second reset follows only if the client's refusal arrives within 20 ms.
// Of more than 127 connections, most have only about 1 ms for that.
package conntrack
