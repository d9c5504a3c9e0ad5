package frames

import (
	"errors"
	"fmt"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Announce announces in the networks of the services that their addresses are at the cluster MACs: by gratuitous ARP,
// or by an unsolicited neighbour advertisement. The cluster MAC is only in the payload. The frames come from the MAC of
// the interface, so that no switch learns the cluster MAC. A unicast address is announced by its entry node alone, with
// that node's MAC (rule U5). Raw frames bypass the rules, so the caller needs a lease.
func Announce(ns *conn.Namespace, services []spec.Service) error {
	all, err := spec.Addresses(services)
	if err != nil {
		return err
	}
	var failed []error
	probers := map[network]prober{} // to open and close a socket takes far longer than to send
	defer func() {
		for _, p := range probers {
			p.conn.Close()
		}
	}()
	for _, a := range all {
		if err := announce(ns, a, probers); err != nil {
			failed = append(failed, fmt.Errorf("announce %s on %s: %w", a.Addr, a.Interface, err))
		}
	}
	return errors.Join(failed...)
}

func announce(ns *conn.Namespace, a spec.Address, probers map[network]prober) (err error) {
	a.MAC = a.GivenMAC()
	if r := a.Relay(); r.Unicast {
		if !r.Entry {
			return nil
		}
		a.MAC = r.Self[:]
	}
	at := network{a.Interface, a.Addr.Is6()}
	p, open := probers[at]
	if !open {
		p, err = newProber(ns, a)
		if err != nil {
			return err
		}
		probers[at] = p
	}
	p.Address = a
	p.marked = a.Relay().Unicast || a.GivesOwnMAC() // all know the cluster MAC
	if a.Addr.Is6() {
		return p.advertise()
	}
	return p.announceARP()
}
