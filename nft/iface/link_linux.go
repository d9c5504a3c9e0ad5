package iface

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// MissingInterfaces returns ErrNoInterface, by name, for the interfaces of the addresses that do
// not exist.
func (s *Addresses) MissingInterfaces(all []spec.Address) (map[string]error, error) {
	missing := map[string]error{}
	for _, a := range all {
		_, err := s.link(a.Interface)
		switch {
		case errors.Is(err, spec.ErrNoInterface):
			missing[a.Interface] = err
		case err != nil:
			return nil, err
		}
	}
	return missing, nil
}

// link returns an interface, ErrNoInterface or errUnread.
func (s *Addresses) link(name string) (netlink.Link, error) {
	link, err := s.links.LinkByName(name)
	var missing netlink.LinkNotFoundError
	switch {
	case errors.As(err, &missing):
		return nil, spec.NoInterface(name)
	case err != nil:
		return nil, fmt.Errorf("%w: interface %s: %w", errUnread, name, err)
	case link.Attrs().Name != name:
		// nf_tables matches only the first name.
		return nil, fmt.Errorf("%w: this is another name of %s: use that one", spec.NoInterface(name), link.Attrs().Name)
	}
	return link, s.checkNoPort(link)
}

// Carrier reports whether an interface is up and connected. A missing interface is ErrNoInterface.
func (s *Addresses) Carrier(ifname string) (connected bool, err error) {
	err = s.ns.WithSocket(func(fd int) (err error) {
		connected, err = conn.Carrier(fd, ifname)
		return err
	})
	if errors.Is(err, unix.ENODEV) {
		err = spec.ErrNoInterface
	}
	if err != nil {
		return false, fmt.Errorf("interface %s: %w", ifname, err)
	}
	return connected, nil
}
