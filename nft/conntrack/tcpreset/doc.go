// Package tcpreset ends TCP connections for which this node has no socket, by sending forged segments.
//
// A host accepts a reset only with the exact sequence number. But it replies to a segment outside of its window with an
// ACK, and that ACK has the numbers. Both types make use of that:
//
//   - A [Tickler] provokes such an ACK from a client, and leaves the reset to the kernel that receives it (K5).
//   - An [Aborter] reads the ACK itself, and then resets both ends of a connection that this node forwards (K7).
//
// Neither type is safe for concurrent use.
package tcpreset
