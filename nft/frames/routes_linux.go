package frames

import (
	"fmt"
	"net/netip"

	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// ReplyRoute reports how replies from a virtual IP leave for other networks.
func (t *Tester) ReplyRoute(from spec.Address) (r spec.ReplyRoute, err error) {
	err = t.taps.ns.Do(func() error {
		r, err = route.ForReplies(from)
		r.Filtered = route.FiltersRequests(from, r.Way)
		return err
	})
	if err != nil {
		return spec.ReplyRoute{}, fmt.Errorf("look up the route from %s: %w", from.Addr, err)
	}
	return r, nil
}

// RepliesBy returns the hosts to which replies from a virtual IP leave by an interface. With an empty name, it returns
// the hosts to which there is no route.
func (t *Tester) RepliesBy(from spec.Address, ifname string, hosts []netip.Addr) (found []netip.Addr, err error) {
	return t.lookUpHosts(from, func() ([]netip.Addr, error) { return route.RepliesBy(from, ifname, hosts) })
}

// Routed returns the hosts to which replies from a virtual IP go through a router.
func (t *Tester) Routed(from spec.Address, hosts []netip.Addr) ([]netip.Addr, error) {
	return t.lookUpHosts(from, func() ([]netip.Addr, error) { return route.Routed(from, hosts) })
}

func (t *Tester) lookUpHosts(from spec.Address, lookUp func() ([]netip.Addr, error)) (found []netip.Addr, err error) {
	err = t.taps.ns.Do(func() error {
		found, err = lookUp()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look up the routes from %s: %w", from.Addr, err)
	}
	return found, nil
}
