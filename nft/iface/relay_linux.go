package iface

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// RelayLinks returns what relay rules need to know of the interfaces of all addresses that have such rules. refused has
// the unicast addresses for which this node cannot relay, with the cause and its cure. It turns LRO off.
func (s *Addresses) RelayLinks(all []spec.Address) (found map[string]spec.RelayLink, refused map[netip.Addr]error, err error) {
	all = slices.DeleteFunc(slices.Clone(all), func(a spec.Address) bool { return !a.Relay().On() || a.Single() })
	if len(all) == 0 {
		return nil, nil, nil
	}
	links, assigned, err := s.listWithLinks()
	if err != nil {
		return nil, nil, err
	}
	found, refused = map[string]spec.RelayLink{}, map[netip.Addr]error{}
	obstacles := map[string][]spec.Finding{}
	for _, a := range all {
		i := slices.IndexFunc(links, func(l netlink.Link) bool { return l.Attrs().Name == a.Interface })
		if i < 0 {
			found[a.Interface] = spec.RelayLink{} // MissingInterfaces reports it
			continue
		}
		if _, known := found[a.Interface]; !known {
			found[a.Interface] = relayLink(links[i], links, assigned)
			obstacles[a.Interface] = relayObstacles(links[i], links, s.keepsLRO)
		}
		switch in := obstacles[a.Interface]; {
		case !a.Relay().Unicast:
		case len(in) > 0:
			refused[a.Addr] = fmt.Errorf("%w: %s", in[0].Err, in[0].Fix)
		case a.Addr.Is6() && !found[a.Interface].Own6.IsValid():
			refused[a.Addr] = &spec.UnsupportedError{Feature: "mac_mode unicast on " + a.Interface, Needs: "an IPv6 address of the node's own on it, such as a link-local one"}
		}
	}
	return found, refused, nil
}

func relayLink(link netlink.Link, links []netlink.Link, all []assigned) (r spec.RelayLink) {
	index := link.Attrs().Index
	for _, l := range links {
		if l.Attrs().MasterIndex == index && link.Type() == "bridge" {
			r.Index = index
			r.Ports = append(r.Ports, l.Attrs().Name)
		}
	}
	slices.Sort(r.Ports)
	for _, have := range all {
		usable := have.LinkIndex == index && have.ip.Is6() && !have.ip.IsMulticast() && !have.shared() && have.Flags&unix.IFA_F_DADFAILED == 0
		if usable && (!r.Own6.IsValid() || have.ip.IsLinkLocalUnicast()) { // a link-local address lasts longest
			r.Own6 = have.ip
		}
	}
	return r
}

// relayObstacles finds the settings of an interface, and of the interfaces below it, with which relayed frames get
// lost.
func relayObstacles(link netlink.Link, links []netlink.Link, keepsLRO func(ifname string) bool) (findings []spec.Finding) {
	refuse := func(what, fix string) {
		findings = append(findings, spec.Finding{Severity: spec.Fail, What: what, Fix: fix, Err: errors.New(what)})
	}
	isLink := func(l netlink.Link) bool { return l.Attrs().Index == link.Attrs().Index }
	for _, l := range links {
		if !isLink(l) && !slices.ContainsFunc(stackedOn(l, links), isLink) {
			continue
		}
		name := l.Attrs().Name
		if !inheritsLRO(l) && keepsLRO(name) {
			refuse(name+" does not let large receive offload (LRO) be turned off, and mac_mode unicast cannot relay the packets that it merges",
				"turn it off in the hypervisor or by an option of the driver, until `ethtool -K "+name+" lro off` works")
		}
		if bond, ok := l.(*netlink.Bond); ok && (bond.Mode == netlink.BOND_MODE_BALANCE_ALB || bond.Mode == netlink.BOND_MODE_BALANCE_TLB) {
			refuse(fmt.Sprintf("bond %s has mode %s, which sends from several MACs, and mac_mode unicast knows a node by one", name, bond.Mode),
				"use the bond mode active-backup or 802.3ad")
		}
	}
	return findings
}

// inheritsLRO reports whether an interface may show LRO although it merges nothing, as a new bond does. Only the cards
// below it show the truth.
func inheritsLRO(l netlink.Link) bool {
	switch l.Type() {
	case "bond", "team", "bridge":
		return true
	case "macvlan", "macvtap", "ipvlan":
		return l.Attrs().NetNsID < 0 // in a container, the card cannot be asked
	}
	return false
}
