package container

import (
	"context"
	"time"
)

// A destination is where a port leads. The zero value is this machine.
type destination struct {
	serverPath
	proxied bool
	inside  namespace // the zero value if it is unknown
	empty   bool      // the search has proved that nothing listens there
	barred  bool      // the proof rests on the sockets alone, because a firewall blocks probes
	unsure  bool      // the search may have come too early
	opaque  bool      // a proxy has the port, and leads to an unknown place
	cutOff  bool      // see View
	listing listing
}

func (d destination) direct() bool { return d.at.Port() == 0 }

// inspect looks at a known destination. held: this machine has a socket on the port. good: there is no reason to search
// again.
func (d *destination) inspect(ctx context.Context, network string, held bool) (v View, good bool) {
	if d.direct() {
		return View{Unsure: d.unsure, Proxied: d.opaque, Blind: d.opaque}, held
	}
	v = View{Sight: Hidden, At: d.at, Proxied: d.proxied}
	if d.empty || d.cutOff {
		v.Sight = Gone
		v.Barred = d.barred
		v.CutOff = d.cutOff
		return v, false
	}
	if d.inside.known() {
		d.listing = d.listing.renewed(d.inside, network, d.at)
		v.Listeners = d.listing.listeners // a search finds out why there are none
		if len(v.Listeners) > 0 {
			v.Sight = Seen
			v.Process = d.inside.process
		}
		v.Unsure = v.Sight != Seen
		return v, v.Sight == Seen
	}
	v.Unsure = d.unsure
	v.Blind = true
	if network == "tcp" && d.at.IsValid() {
		// An engine gives up its socket with the container. While it has that, silence may be a firewall's.
		reply := d.probeSYN(ctx)
		if reply == refused || reply == silent && !held {
			v.Sight = Gone
		}
		v.Blind = v.Sight == Hidden && reply != accepted
		v.Unsure = v.Blind
	}
	return v, v.Sight == Hidden
}

// search finds out where a port leads. last is the previous result for the same socket on this machine, and since is
// when that socket was first seen. settled: if the socket were a proxy's, a census would have shown that by now.
func search(ctx context.Context, p Port, last destination, since time.Time, settled bool) destination {
	w, err := translation(ctx, p)
	if err != nil && !last.proxied { // as when conntrack is full
		w = last.serverPath
	}
	d := destination{serverPath: w}
	switch {
	case w.at.IsValid():
	case last.proxied:
		d.at = last.at
		d.proxied = true
	case last.opaque:
		d.opaque = true
	case p.holder() != 0 && !settled:
		c := censusSince(ctx, since)
		d.at, d.proxied = proxyTarget(c, p)
		d.opaque = !d.proxied && opaqueProxy(c, p)
		d.unsure = c.began.Before(since)
	}
	switch {
	case d.direct():
		return d
	case !d.at.IsValid():
		recount := func() census { return censusSince(ctx, time.Now()) }
		return d.byPort(censusSince(ctx, since), recount, p.Network)
	case d.barsProxy(ctx, p):
		d.cutOff = true
		return d
	case d.at == last.at && last.inside.has(d.at.Addr()):
		d.inside = last.inside
		d.listing = last.listing
	default:
		d.inside = d.receiver(ctx, censusSince(ctx, since), p.Network)
	}
	return d.verified(ctx, p.Network)
}

// barsProxy reports that all clients need the proxy, and that this machine may send nothing to where that leads.
// Within one family of addresses, they may pass by DNAT that a barred tracer does not show.
func (d destination) barsProxy(ctx context.Context, p Port) bool {
	if d.at.Addr().Is6() == p.At.Addr().Is6() {
		return false
	}
	tracer, err := send(ctx, p.Network, d.at, damaged)
	if err != nil {
		return unsent(err) == barred
	}
	tracer.close()
	return false
}

// verified probes a namespace that shows no listener, because it may have DNAT of its own.
func (d destination) verified(ctx context.Context, network string) destination {
	d.unsure = !d.inside.known()
	if d.unsure {
		return d
	}
	d.listing = d.listing.renewed(d.inside, network, d.at)
	if len(d.listing.listeners) > 0 {
		return d
	}
	var answer reply
	if network == "tcp" {
		answer = d.probeSYN(ctx)
	} else {
		answer = d.offerDatagram(ctx, d.inside)
	}
	d.barred = answer == barred
	d.empty = answer == refused || d.barred
	if !d.empty {
		d.inside = namespace{}
	}
	return d
}

// byPort finds a container without an address that this machine can reach. If only one container listens on the port, a
// working server must be in it.
func (d destination) byPort(c census, recount func() census, network string) destination {
	var found []namespace
	read := map[uint64]bool{}
	readAll := func(c census) (complete bool) {
		complete = true
		for _, n := range c.namespaces {
			if read[n.id] {
				continue
			}
			all, err := n.listeners(network, d.at)
			if err != nil {
				complete = false
				continue
			}
			read[n.id] = true
			if len(all) > 0 {
				found = append(found, n)
			}
		}
		return complete
	}
	complete := readAll(c)
	if !complete { // A process has ended. Only a new census tells whether its container has, too.
		complete = readAll(recount())
	}
	if !complete {
		d.unsure = true
		return d
	}
	if len(found) == 1 {
		d.inside = found[0]
	}
	d.empty = len(found) == 0
	return d
}
