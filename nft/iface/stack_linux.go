package iface

import (
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"

	"earshot/nft/spec"
)

// Interfaces can be stacked: a card is a port of a bond or bridge, and carries VLANs. The kernel hands
// packets to the upper interface, and the rules compare its name.

// A portError says that the interface of a service is a port of another interface that cannot take its place yet.
type portError struct{ port, master, kind string }

func (e *portError) Error() string {
	return fmt.Sprintf("interface %s is a port of %s: %s", e.port, e.master, e.fix())
}

func (e *portError) fix() string {
	if e.kind == "openvswitch" { // all its ports have one master, which is no bridge
		return "give its Open vSwitch bridge an address in the virtual IP's network"
	}
	return "give " + e.master + " the node's address, or a route to the clients"
}

// Unwrap makes the service wait, as for a missing interface.
func (e *portError) Unwrap() error { return spec.ErrNoInterface }

// checkNoPort returns a portError that names the topmost master of a link, if it has one. A VRF only
// routes for its interfaces.
func (s *Addresses) checkNoPort(link netlink.Link) error {
	top := link
	for top.Attrs().MasterIndex != 0 {
		master, err := s.links.LinkByIndex(top.Attrs().MasterIndex)
		if err != nil {
			return fmt.Errorf("%w: master of %s: %w", errUnread, top.Attrs().Name, err)
		}
		if master.Type() == "vrf" {
			break
		}
		top = master
	}
	if top == link {
		return nil
	}
	return &portError{link.Attrs().Name, top.Attrs().Name, top.Type()}
}

// Bridges returns the interfaces of the addresses that are bridges.
func (s *Addresses) Bridges(all []spec.Address) (names []string) {
	looked := map[string]bool{}
	for _, a := range all {
		if looked[a.Interface] {
			continue
		}
		looked[a.Interface] = true
		if link, err := s.links.LinkByName(a.Interface); err == nil && link.Type() == "bridge" { // MissingInterfaces reports errors
			names = append(names, a.Interface)
		}
	}
	return names
}

// stackedOn returns the interfaces above an interface, at any height.
func stackedOn(lower netlink.Link, all []netlink.Link) []netlink.Link {
	found := []netlink.Link{lower}
	for i := 0; i < len(found); i++ {
		below := found[i].Attrs()
		for _, l := range all {
			// The "parent" of a veth is its peer, and the parent of other links may be in another namespace.
			child := l.Attrs().ParentIndex == below.Index && l.Attrs().NetNsID < 0 && l.Type() != "veth"
			if (child || l.Attrs().Index == below.MasterIndex) && !slices.Contains(found, l) {
				found = append(found, l)
			}
		}
	}
	return found[1:]
}

// probeBonds warns of a stealth MAC on or above a bond in mode balance-alb. The switch floods frames to all
// ports of the bond, which drops the copies only of multicast frames.
func probeBonds(a spec.Address, link netlink.Link, links []netlink.Link) (findings []spec.Finding) {
	isLink := func(l netlink.Link) bool { return l.Attrs().Index == link.Attrs().Index }
	for _, l := range links {
		bond, ok := l.(*netlink.Bond)
		if ok && spec.Stealth(a.MAC) && bond.Mode == netlink.BOND_MODE_BALANCE_ALB && (isLink(l) || slices.ContainsFunc(stackedOn(l, links), isLink)) {
			findings = append(findings, spec.Finding{Severity: spec.Warn,
				What: fmt.Sprintf("bond %s has mode balance-alb: with a stealth MAC, the server gets each datagram once for each port", bond.Name),
				Fix:  "set `mac_mode: multicast`, or use another bond mode, such as active-backup"})
		}
	}
	return findings
}
