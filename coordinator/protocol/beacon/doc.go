// Package beacon carries signed messages between the nodes, over the clients' network. A beacon is an IP packet of
// protocol 253 to a virtual IP, so it travels as a client's packet does. It needs neither TCP nor a leader.
//
// One frame format serves four users:
//
//   - Package survivor sends the message between two nodes, and the standing of a node without an ordinary lease.
//   - Package promise sends requests for promises, and promises.
//   - Package handoff asks when a failed node was last heard. Beacons renew that node's grace, unless they report a
//     stall: a time in which nothing has reached the node's connections (G3).
//   - Package segment sends the periodic beacons, and judges the network by their loss.
//
// The [Bus] encodes, signs and numbers beacons (codec.go, send.go). It verifies those that arrive, drops replays, and
// hands each part to its handler (receive.go). reminder.go has rule V1, and stall.go the stalls. The previous release
// reads these bytes, so a new part may only be appended. Package beacontest has the frames of the releases.
//
// The Bus has no goroutine. Its users call [Bus.Poll] before they decide. Poll keeps the Bus's only lock while the
// handlers run, so whoever returns from Poll finds every beacon recorded that had arrived before the call. A handler
// must therefore neither block nor call the Bus. Nor may anybody call the Bus under a lock that a handler takes.
//
// # V1: Whoever ignores a message as old says which one it remembers
//
// Each beacon and each request for a lease has a process number and a counter. Receivers ignore all but the newest, so
// that a late or recorded message does nothing. But suppose that a node boots from an old image, returns to a snapshot,
// or was cloned. Its peers then remember a higher number than the running agent has. Without this rule they would
// ignore that agent for good: it would get no lease, and a peer might take it for dead and claim its buckets.
//
// So the receiver names the newest message that it remembers:
//
//   - The leader does so in its refusal of a lease.
//   - Any node does so in a reminder in its own beacons, for three beacon intervals after it has ignored one. That
//     needs no TCP. A reminder counts even in a beacon that is itself too old, because two nodes may ignore each other.
//
// An agent that has not sent that message takes a higher process number, and saves it. So it is heard after one
// exchange, and a recording cannot follow. Each such number has a random part, so that two boots of one image do not
// accept each other's acknowledgements. The wall clock is only the first guess at a number.
// See [Bus.hearReminders], and package incarnation for the numbers.
//
// A beacon that is overtaken on its way by less than half an interval causes no reminder. One beacon has room for
// twelve reminders.
package beacon
