package nft

import (
	"fmt"
	"net/netip"

	"earshot/nft/conn"
	"earshot/nft/conntrack/tcpreset"
	"earshot/nft/queue"
	"earshot/nft/spec"
)

// A Successor is the kernel's part in taking over from a dead node: the queue of kept SYNs (K2), and the tickles that
// make the dead node's clients reset their connections (K5).
type Successor struct {
	*queue.Kept
	plane *Plane
}

// Successor returns the Successor of this plane. Its queue is not open yet.
func (p *Plane) Successor() Successor { return Successor{p.queue.Kept(), p} }

// Tickle has the clients of connections send an ACK. It leaves out connections that this node has: the client has used
// the port again. interfaces names the interface of each virtual IP.
func (s Successor) Tickle(all []spec.Tickle, interfaces map[netip.Addr]string) error {
	here, err := s.plane.flows.BeforeTickles(all)
	if err != nil {
		return fmt.Errorf("look up connections: %w", err)
	}
	var tickler *tcpreset.Tickler
	if err := s.plane.ns.Do(func() (err error) {
		tickler, err = tcpreset.NewTickler()
		return err
	}); err != nil {
		return err
	}
	defer tickler.Close()
	ways := map[string]way{}
	for i, t := range all {
		if here[i] {
			continue
		}
		ifname := interfaces[t.Flow.Server.Addr()]
		if _, known := ways[ifname]; !known {
			ways[ifname] = s.wayBy(ifname)
		}
		_ = tickler.Send(t, ways[ifname].to(t.Flow.Client.Addr())) // a client without a route must not hold up the others
	}
	return nil
}

// A way has the indexes of an interface and of its VRF.
type way struct{ link, vrf int }

func (s Successor) wayBy(ifname string) way {
	link, err := s.plane.links.LinkByName(ifname)
	if err != nil {
		return way{}
	}
	return way{link.Attrs().Index, conn.VRFOf(s.plane.links, link.Attrs().Index).Index}
}

// to names an interface only where the route needs one: replies may leave by another interface.
func (w way) to(client netip.Addr) int {
	if w.vrf != 0 || client.IsLinkLocalUnicast() {
		return w.link
	}
	return 0
}
