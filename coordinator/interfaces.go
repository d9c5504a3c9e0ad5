package coordinator

import (
	"context"
	"slices"
	"time"

	"earshot/internal/grid"

	"golang.org/x/sync/errgroup"
)

// interfacesEvery is the time between two looks for services on further interfaces.
const interfacesEvery = 2 * time.Second

// hearInterfaces hears beacons and queriers on the services' interfaces until ctx ends. A node of a pair needs
// beacons before it has applied any state: it may have to start alone.
func (n *thisNode) hearInterfaces(ctx context.Context) error {
	if n.cfg.Network == nil {
		return nil
	}
	g, ctx := errgroup.WithContext(ctx)
	heard := map[string]bool{}
	hear := func(ifname string) {
		if ifname != "" && !heard[ifname] {
			heard[ifname] = true
			g.Go(func() error { return n.cfg.Network.Run(ctx, []string{ifname}) })
		}
	}
	for _, d := range n.cfg.interfaces() {
		hear(d.Interface)
	}
	// The file of a joined node names no interface, so its first services must not wait for the timer.
	changed, cancel := n.store.Changed()
	defer cancel()
	for seen := uint64(0); ; {
		st := n.store.State()
		if now := st.Epoch + n.handoff.InterfaceChanges(); now != seen { // both only grow
			seen = now
			for _, name := range n.handoff.Interfaces(st) {
				hear(name)
				changed = nil
			}
		}
		select {
		case <-ctx.Done():
			return g.Wait()
		case <-n.learned:
			_, addresses := n.survivor.Known()
			if more := n.beaconsAt.Load(); more != nil {
				addresses = slices.Concat(addresses, *more)
			}
			for _, a := range addresses {
				hear(a.Interface)
			}
		case <-changed:
		case <-time.After(grid.Near(interfacesEvery)):
		}
	}
}
