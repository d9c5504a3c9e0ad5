package nft

import (
	"log/slog"
	"net/netip"
	"slices"

	"earshot/nft/iface"
	"earshot/nft/spec"
)

// This file says which interface a name stands for, and what that has.

// InterfacesFor returns the interface towards the clients of each virtual IP. See [iface.Addresses.InterfacesFor].
func (p *Plane) InterfacesFor(names map[netip.Addr]spec.InterfaceName) map[netip.Addr]string {
	return p.addresses.InterfacesFor(names)
}

// InterfaceFor is [Plane.InterfacesFor] for one address, and a name of this machine's own.
func InterfaceFor(address netip.Addr, name string) string {
	_ = withAddresses(func(all *iface.Addresses) error { // the name stands
		name = all.InterfacesFor(map[netip.Addr]spec.InterfaceName{address: {Name: name, Own: name != ""}})[address]
		return nil
	})
	return name
}

// OwnAddresses lists the addresses of the interface with this index, without the virtual IPs of a running or
// earlier agent.
func OwnAddresses(index int) (own []netip.Addr, _ error) {
	err := withAddresses(func(all *iface.Addresses) (err error) {
		own, err = all.OwnOn(index)
		return err
	})
	return own, err
}

// withAddresses needs no privilege and no nf_tables.
func withAddresses(f func(*iface.Addresses) error) error {
	ns, links, err := openLinks()
	if err != nil {
		return err
	}
	defer ns.Close()
	defer links.Close()
	return f(iface.New(slog.New(slog.DiscardHandler), ns, links, 0))
}

// followUp gives each service the interface above its own, as a running agent does. A name that does not exist stays,
// because a probe has to report it.
func (p *Plane) followUp(services []spec.Service) []spec.Service {
	names := map[netip.Addr]spec.InterfaceName{}
	for _, s := range services {
		names[s.Address] = spec.InterfaceName{Name: s.Interface, Own: true}
	}
	found, services := p.InterfacesFor(names), slices.Clone(services)
	for i, s := range services {
		if found[s.Address] == s.Interface {
			continue
		}
		if _, err := p.links.LinkByName(s.Interface); err == nil && names[s.Address].Name == s.Interface {
			services[i].Interface = found[s.Address]
		}
	}
	return services
}
