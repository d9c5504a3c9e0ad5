package container

import (
	"context"
	"time"
)

// A place is where a port leads. The zero value is this machine.
type place struct {
	way
	proxied bool
	inside  namespace // the zero value if it is unknown
	empty   bool      // the search has proved that nothing listens there
	barred  bool      // the proof lacks the word of its kernel
	unsure  bool      // the search may have come too early
	opaque  bool      // a proxy has the port, and leads to an unknown place
	cutOff  bool      // see View
	listing listing
}

func (pl place) direct() bool { return pl.at.Port() == 0 }

// recall looks at a place. held: this machine has a socket on the port. good: there is no reason to search again.
func (pl *place) recall(ctx context.Context, network string, held bool) (v View, good bool) {
	if pl.direct() {
		return View{Unsure: pl.unsure, Proxied: pl.opaque, Blind: pl.opaque}, held
	}
	v = View{Sight: Hidden, At: pl.at, Proxied: pl.proxied}
	if pl.empty || pl.cutOff {
		v.Sight, v.Barred, v.CutOff = Gone, pl.barred, pl.cutOff
		return v, false
	}
	if pl.inside.known() {
		pl.listing = pl.listing.renewed(pl.inside, network, pl.at)
		v.Listeners = pl.listing.listeners // a search finds out why there are none
		if len(v.Listeners) > 0 {
			v.Sight, v.Process = Seen, pl.inside.process
		}
		v.Unsure = v.Sight != Seen
		return v, v.Sight == Seen
	}
	v.Unsure, v.Blind = pl.unsure, true
	if network == "tcp" && pl.at.IsValid() {
		// An engine gives up its socket with the container. While it has that, silence may be a firewall's.
		reply := pl.knock(ctx)
		if reply == refused || reply == silent && !held {
			v.Sight = Gone
		}
		v.Blind = v.Sight == Hidden && reply != accepted
		v.Unsure = v.Blind
	}
	return v, v.Sight == Hidden
}

// search finds out where a port leads. last is the result of the search before, with the same socket on
// this machine, which is known since a time. settled: if that socket were a proxy's, it would be known by now.
func search(ctx context.Context, p Port, last place, since time.Time, settled bool) place {
	w, err := translation(ctx, p)
	if err != nil && !last.proxied { // as when conntrack is full
		w = last.way
	}
	pl := place{way: w}
	switch {
	case w.at.IsValid():
	case last.proxied:
		pl.at, pl.proxied = last.at, true
	case last.opaque:
		pl.opaque = true
	case p.holder() != 0 && !settled:
		c := censusSince(ctx, since)
		pl.at, pl.proxied = proxyTarget(c, p)
		pl.opaque = !pl.proxied && opaqueProxy(c, p)
		pl.unsure = c.began.Before(since)
	}
	switch {
	case pl.direct():
		return pl
	case !pl.at.IsValid():
		return pl.byPort(censusSince(ctx, since), p.Network)
	case pl.barsProxy(ctx, p):
		pl.cutOff = true
		return pl
	case pl.at == last.at && last.inside.has(pl.at.Addr()):
		pl.inside = last.inside
		pl.listing = last.listing
	default:
		pl.inside = pl.receiver(ctx, censusSince(ctx, since), p.Network)
	}
	return pl.verified(ctx, p.Network)
}

// barsProxy reports that all clients need the proxy, and that this machine may send nothing to where that leads.
// Within one family of addresses, they may pass by DNAT that a barred tracer does not show.
func (pl place) barsProxy(ctx context.Context, p Port) bool {
	if pl.at.Addr().Is6() == p.At.Addr().Is6() {
		return false
	}
	tracer, err := send(ctx, p.Network, pl.at, damaged)
	if err != nil {
		return unsent(err) == barred
	}
	tracer.close()
	return false
}

// verified asks the kernel of a namespace that shows no listener. That may have DNAT of its own.
func (pl place) verified(ctx context.Context, network string) place {
	pl.unsure = !pl.inside.known()
	if pl.unsure {
		return pl
	}
	pl.listing = pl.listing.renewed(pl.inside, network, pl.at)
	if len(pl.listing.listeners) > 0 {
		return pl
	}
	var answer reply
	if network == "tcp" {
		answer = pl.knock(ctx)
	} else {
		answer = pl.offerDatagram(ctx, pl.inside)
	}
	pl.barred = answer == barred
	pl.empty = answer == refused || pl.barred
	if !pl.empty {
		pl.inside = namespace{}
	}
	return pl
}

// byPort is for a container without an address that this machine can reach. If only one container listens
// on the port, a server that works is that one.
func (pl place) byPort(c census, network string) place {
	var found []namespace
	for _, n := range c.namespaces {
		all, err := n.listeners(network, pl.at)
		if err != nil {
			pl.unsure = true
			return pl
		}
		if len(all) > 0 {
			found = append(found, n)
		}
	}
	if len(found) == 1 {
		pl.inside = found[0]
	}
	pl.empty = len(found) == 0
	return pl
}
