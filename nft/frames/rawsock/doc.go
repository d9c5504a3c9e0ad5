// Package rawsock is the base for sending and reading raw packets. It knows nothing of what the packets mean.
//
//   - [Listen] opens a packet socket with a filter, which [AllOf] builds from the fields of a frame.
//   - A [Reader] passes each packet of a socket to a callback. A [Tap] is a Reader on one interface, and [NewLog]
//     returns a Reader for the packets that nftables rules log (NFLOG).
//   - [IPPacket], [TCPSegment] and [ParseIP] build and parse headers.
//
// The package starts no goroutine. A Reader calls its callback with its own lock held, one packet at a time.
package rawsock
