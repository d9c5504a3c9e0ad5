package container

import (
	"context"
	"net/netip"
)

// A place is where a port leads. The zero value is this machine.
type place struct {
	at      netip.AddrPort
	proxied bool
	inside  namespace // the zero value if it is unknown
	empty   bool      // the search has proved that nothing listens there
	listing listing
}

func (pl place) direct() bool { return pl.at.Port() == 0 }

// recall looks at a place. held: this machine has a socket on the port. good: there is no reason to search again.
func (pl *place) recall(ctx context.Context, network string, held bool) (v View, good bool) {
	if pl.direct() {
		return View{}, held
	}
	v = View{Sight: Hidden, At: pl.at, Proxied: pl.proxied}
	if pl.empty {
		v.Sight = Gone
		return v, false
	}
	if pl.inside.known() {
		pl.listing = pl.listing.renewed(pl.inside, network, pl.at)
		v.Listeners = pl.listing.listeners // a search finds out why there are none
		if len(v.Listeners) > 0 {
			v.Sight, v.Process = Seen, pl.inside.process
		}
		return v, v.Sight == Seen
	}
	if network == "tcp" && pl.at.IsValid() {
		// An engine gives up its socket with the container. While it has that, silence may be a firewall's.
		reply := knock(ctx, pl.at)
		if reply == refused || reply == silent && !held {
			v.Sight = Gone
		}
	}
	return v, v.Sight == Hidden
}

// search finds out where a port leads. last is the result of the search before, with the same socket on
// this machine. settled: if that socket were a proxy's, it would be known by now.
func search(ctx context.Context, p Port, last place, settled bool) place {
	to, err := translation(ctx, p)
	if err != nil && !last.proxied { // as when conntrack is full
		to = last.at
	}
	pl := place{at: to}
	switch {
	case to.IsValid():
	case last.proxied:
		pl.at, pl.proxied = last.at, true
	case p.holder() != 0 && !settled:
		pl.at, pl.proxied = proxyTarget(currentCensus(ctx), p)
	}
	switch {
	case pl.direct():
		return pl
	case !pl.at.IsValid():
		return pl.byPort(currentCensus(ctx), p.Network)
	case pl.at == last.at && last.inside.has(pl.at.Addr()):
		pl.inside = last.inside
	default:
		pl.inside = receiver(ctx, currentCensus(ctx), p.Network, pl.at)
	}
	return pl.verified(ctx, p.Network)
}

// verified asks the kernel of a namespace that shows no listener. That may have DNAT of its own.
func (pl place) verified(ctx context.Context, network string) place {
	if !pl.inside.known() {
		return pl
	}
	pl.listing = pl.listing.renewed(pl.inside, network, pl.at)
	if len(pl.listing.listeners) > 0 {
		return pl
	}
	if network == "tcp" {
		pl.empty = knock(ctx, pl.at) == refused
	} else {
		pl.empty = pl.inside.refusesDatagram(ctx, pl.at)
	}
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
