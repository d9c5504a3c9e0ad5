package segment

import (
	"net/netip"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/protocol/beacon"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// A path is what this node has seen on the way to one virtual IP. Its methods read no clock.
type path struct {
	spec.Address
	services  []string
	addresses []netip.Addr // that share this path's verdict
	unicast   bool

	listens time.Time            // since when beacons can come
	tried   time.Time            // when the last beacon was to leave
	sent    [minSent]time.Time   // when the last beacons left, the oldest first
	heard   map[string]lastHeard // by node

	reported time.Time // when the node last reported its groups without a query

	triedFull time.Time
	sentFull  uint8

	// withoutBuckets is when the route was last judged while the node had no bucket.
	withoutBuckets time.Time

	route    route
	delivery delivery
	// connected are the hosts with a connection, as listed for a peer.
	connected connections

	clientContact clientContact
	contactAsked  time.Time // the last call of CutOff for this path

	troubled bool // beacons are lost
	misses   bool // no beacon comes of a peer that has not yielded
	outside  outside
	gateway  gateway
	verdict  verdict     // of the last step
	fault    cause.Fault // of the verdict that is in effect; zero without one
}

// faulty reports whether a verdict against this node is in effect.
func (p *path) faulty() bool { return p.fault.Text != "" }

// lastHeard is the last beacon of a peer.
type lastHeard struct {
	mark   beacon.Mark
	at     time.Time
	route  bool
	sent   uint8 // full beacons, by its own count
	full   fullBeacons
	short  time.Time // when a short relay test last came, which counts for no verdict
	missed bool      // the peer has sent beacons since then, and none came (rule N1)
}

// noteSent counts a beacon. A burst after a pause counts once: it may still be under way.
func (p *path) noteSent(at time.Time, left bool, pace pace) {
	p.tried = at
	switch {
	case !left: // the same socket hears
		p.listens = at
	case at.Sub(p.sent[minSent-1]) >= pace.Interval/2:
		copy(p.sent[:], p.sent[1:])
		p.sent[minSent-1] = at
	}
}

// sending reports whether enough beacons left in the last window for their loss to count.
func (p *path) sending(now time.Time, pace pace) bool { return now.Sub(p.sent[0]) < pace.Window() }

func (p *path) hear(now time.Time, node string, b beacon.Beacon, pace pace) {
	if was := p.heard[node]; b.Newer(was.mark) {
		// Full beacons are counted from 0 by a new process, and on a new path.
		anew := b.Process != was.mark.Process || now.Sub(was.at) >= pace.Suspect() || (b.Size.Sent-was.sent)%beacon.FullModulus > 1
		p.heard[node] = lastHeard{mark: b.Mark, at: now, route: b.Route, sent: b.Size.Sent, full: was.full.note(b.Size, anew)}
	}
}

// silentSince is the time after which no beacon of a peer came, although it could have.
func (p *path) silentSince(node string, of *peer) time.Time {
	return protocol.Latest(protocol.Latest(p.listens, of.since), p.heard[node].at)
}

// confirm records a peer's report that it was sending at some time after asked. If nothing came for a window before
// that time, its beacons are lost (N1). The caller has read all beacons that came before the report.
func (p *path) confirm(node string, of *peer, asked time.Time, pace pace) {
	if asked.Sub(p.silentSince(node, of)) > pace.Window() {
		h := p.heard[node]
		h.missed = true
		p.heard[node] = h
	}
}

// outside is what came from clients and gateway while beacons were lost.
type outside struct {
	polled  time.Time    // zero: nothing is watched
	quiet   time.Time    // no client frame came after it
	traffic [3]time.Time // client frames came after each of these times, the oldest first
	gateway spec.GatewayState
	clients bool // a client's frame has come
	partial bool // XDP hides the frames of other nodes' clients
}

// note records a poll that ran between two times.
func (o *outside) note(began, ended time.Time, got spec.Outside) {
	if o.polled.IsZero() {
		o.polled, o.quiet = began, ended
	}
	if got.Clients {
		copy(o.traffic[:], o.traffic[1:])
		o.traffic[len(o.traffic)-1] = o.polled
		o.quiet = ended
		o.clients = true
	}
	o.polled = began
	o.gateway, o.partial = got.Gateway, got.Partial
}
