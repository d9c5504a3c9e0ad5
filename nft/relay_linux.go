package nft

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"earshot/nft/spec"
)

// NodeMAC returns the MAC that an interface of this node has at the moment. Without the interface, the
// error is ErrNoInterface.
func (p *Plane) NodeMAC(ifname string) (spec.NodeMAC, error) {
	link, err := p.links.LinkByName(ifname)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return spec.NodeMAC{}, spec.NoInterface(ifname)
	}
	if err != nil {
		return spec.NodeMAC{}, fmt.Errorf("read interface %s: %w", ifname, err)
	}
	mac, err := spec.ParseNodeMAC(link.Attrs().HardwareAddr.String())
	if err != nil {
		return mac, fmt.Errorf("interface %s: %w", ifname, err)
	}
	return mac, nil
}

// relayState is what the relay rules depend on beside the ruleset.
type relayState struct {
	links   map[string]spec.RelayLink
	refused map[netip.Addr]error
}

func (p *Plane) readRelay(all []spec.Address) (r relayState, err error) {
	r.links, r.refused, err = p.addresses.RelayLinks(all)
	return r, err
}

// prepareRelay tells the tables about the interfaces that relay. It returns the addresses that this node should leave
// to its peers. They keep their rules: if no node is better off, clients are served as well as can be.
func (p *Plane) prepareRelay(all []spec.Address) (refused map[netip.Addr]error, err error) {
	r, err := p.readRelay(all)
	if err != nil {
		return nil, err
	}
	p.relayed = r.String()
	if err := p.tables.UseRelay(r.links); err != nil {
		for _, a := range all {
			if a.Relay().Unicast && !a.Single() {
				r.refused[a.Addr] = err
			}
		}
	}
	return r.refused, nil
}

// relayLook is the least time between two looks at the interfaces, which a start of containers changes often.
const relayLook = 100 * time.Millisecond

// watchRelay reports when the ports of a bridge, the node's IPv6 address or an obstacle such as LRO have changed. It
// looks after the kernel has reported any change of an interface.
func (p *Plane) watchRelay(ctx context.Context, news <-chan struct{}, tell func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-news:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(relayLook):
		}
		p.mu.Lock() // an Apply that is under way may have read the interfaces before the change
		wanted := p.addresses.Wanted()
		written := p.relayed
		p.mu.Unlock()
		if r, err := p.readRelay(wanted); err != nil || len(r.links) > 0 && r.String() != written {
			tell()
		}
	}
}

func (r relayState) String() string { return fmt.Sprint(r.links, r.refused) }

// withOwnMACs completes unicast services for a probe, whose caller knows no MACs. A missing interface is a
// finding of its own, so any MAC does for it.
func (p *Plane) withOwnMACs(services []spec.Service) []spec.Service {
	services = slices.Clone(services)
	for i, s := range services {
		if s.Relay.Unicast && !s.Relay.On() {
			mac, err := p.NodeMAC(s.Interface)
			if err != nil {
				mac = spec.NodeMAC{2}
			}
			services[i].Relay.Self = mac
		}
	}
	return services
}
