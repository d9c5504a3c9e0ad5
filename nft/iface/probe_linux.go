package iface

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// Probe checks whether the node can have a virtual IP: its interface, the node's own addresses,
// settings of the kernel and bridges of this machine. It changes nothing.
func (s *Addresses) Probe(a spec.Address) []spec.Finding {
	findings := s.probe(a)
	for i := range findings {
		findings[i].Service = a.Services[0].Name
	}
	return findings
}

func (s *Addresses) probe(a spec.Address) []spec.Finding {
	link, err := s.link(a.Interface)
	if err != nil {
		f := spec.Finding{Severity: spec.Fail, What: "interface " + a.Interface, Fix: "name an interface that exists", Err: err}
		if port := (*portError)(nil); errors.As(err, &port) {
			f.Fix = port.fix()
		}
		return []spec.Finding{f}
	}
	findings := []spec.Finding{probeLink(link)}
	if kind := link.Attrs().EncapType; kind != "ether" {
		findings = append(findings, spec.Finding{Severity: spec.Fail, What: "interface " + a.Interface + " is " + kind,
			Fix: "use an Ethernet interface", Err: &spec.UnsupportedError{Feature: kind + " interfaces", Needs: "Ethernet"}})
	}
	links, all, err := s.listWithLinks()
	if err != nil {
		return append(findings, spec.Finding{Severity: spec.Fail, What: "addresses of this node", Err: err})
	}
	if own, err := ownAddress(a.Addr, all); err != nil {
		return append(findings, spec.Finding{
			Severity: spec.Fail, What: "address " + a.Addr.String(), Err: err,
			Fix: fmt.Sprintf("if it was added for an older cluster: ip addr del %s dev %s, because Earshot adds it itself; otherwise choose an address that no host has", own.IPNet, own.ifname),
		})
	}
	if a.Addr.Is6() {
		findings = append(findings, probeSource(link, all))
	}
	_ = s.ns.Do(func() error {
		for _, c := range settings(a, hasNetwork(link, a.Addr, all)) {
			if f, ok := c.Find(); ok {
				findings = append(findings, f)
			}
		}
		return nil
	})
	if a.Single() {
		return findings
	}
	if a.Relay().Unicast { // what follows below is about the cluster MAC
		return slices.Concat(findings, relayObstacles(link, links, ethtool(s.ethtool).fixedLRO))
	}
	return slices.Concat(findings, probeBonds(a, link, links), s.probeBridge(a, link))
}

func probeLink(link netlink.Link) spec.Finding {
	name := link.Attrs().Name
	flags := link.Attrs().RawFlags
	f := spec.Finding{Severity: spec.OK, What: "interface " + name}
	if !conn.HasCarrier(flags) {
		f.Severity, f.Err, f.Fix = spec.Fail, unix.ENETDOWN, "ip link set dev "+name+" up"
		if flags&unix.IFF_UP != 0 {
			f.Fix = "check the cable and the port of the switch"
		}
	}
	return f
}

// probeSource looks for the IPv6 address that the node's own connections come from. The kernel
// avoids the virtual IP, because it is deprecated, but takes it if the interface has no other.
func probeSource(link netlink.Link, all []assigned) spec.Finding {
	name := link.Attrs().Name
	const unusable = unix.IFA_F_DEPRECATED | unix.IFA_F_DADFAILED
	for _, have := range all {
		if have.LinkIndex == link.Attrs().Index && have.ip.Is6() && have.ip.IsGlobalUnicast() && have.Flags&unusable == 0 {
			return spec.Finding{Severity: spec.OK, What: "the node's own IPv6 address on " + name}
		}
	}
	return spec.Finding{Severity: spec.Warn, What: "no IPv6 address of the node's own on " + name,
		Fix: "add one, or the node's own connections leave from the virtual IP"}
}

// hasNetwork reports whether the node has an address of its own on the interface, in the network of
// the virtual IP.
func hasNetwork(link netlink.Link, shared netip.Addr, all []assigned) bool {
	return slices.ContainsFunc(all, func(have assigned) bool {
		return have.LinkIndex == link.Attrs().Index && !have.shared() && have.Contains(shared.AsSlice())
	})
}

// settings are the settings of the kernel that matter for a virtual IP. ownNetwork is the result
// of hasNetwork.
func settings(a spec.Address, ownNetwork bool) []sysctl.Check {
	zero := func(v int) bool { return v == 0 }
	if a.Addr.Is6() {
		return []sysctl.Check{
			{Path: "net/ipv6/conf/" + a.Interface + "/disable_ipv6", Good: zero, Severity: spec.Fail, Fix: 0,
				Harm: "the interface has no IPv6"},
			{Path: "net/ipv6/icmp/echo_ignore_all", Good: zero, Severity: spec.Warn, Fix: 0,
				Harm: "the virtual IP does not reply to ping"},
		}
	}
	conf := "net/ipv4/conf/" + a.Interface
	mostARPIgnore := 1
	if ownNetwork {
		mostARPIgnore = 2 // replies only to hosts in a network that the interface has an address in
	}
	return []sysctl.Check{
		{Path: conf + "/arp_ignore", Good: func(v int) bool { return v <= mostARPIgnore }, Severity: spec.Warn, Fix: 1,
			Harm: "the node does not reply to ARP for the virtual IP"},
		{Path: conf + "/arp_filter", Good: zero, Severity: spec.Warn, Fix: 0,
			Harm: "the node does not answer ARP of hosts that it reaches by another interface"},
		{Path: conf + "/rp_filter", Good: func(v int) bool { return v != 1 }, Severity: spec.Warn, Fix: 2,
			Harm: "the node drops packets of clients that come by another router than its own"},
		{Path: "net/ipv4/icmp_echo_ignore_all", Good: zero, Severity: spec.Warn, Fix: 0,
			Harm: "the virtual IP does not reply to ping"},
	}
}

// probeBridge looks for bridges of this machine that keep frames to the cluster MAC from some of their ports. It cannot
// see a bridge on another machine, such as a hypervisor's. Test frames find such faults.
func (s *Addresses) probeBridge(a spec.Address, link netlink.Link) []spec.Finding {
	bridge, ok := link.(*netlink.Bridge)
	if !ok {
		return nil
	}
	name := bridge.Attrs().Name
	f := spec.Finding{Severity: spec.OK, What: "bridge " + name + " sends multicast frames to all ports"}
	if bridge.MulticastSnooping != nil && *bridge.MulticastSnooping && !spec.Stealth(a.MAC) {
		f.Severity = spec.Warn
		f.What = fmt.Sprintf("bridge %s snoops: once it hears a querier, it keeps frames to %s from some of its ports", name, a.MAC)
		f.Fix = fmt.Sprintf("ip link set dev %s type bridge mcast_snooping 0", name)
	}
	return append([]spec.Finding{f}, s.probeGuests(a, name)...)
}

// probeGuests looks for what keeps guests of this machine from the other nodes. They are on a
// bridge that is the interface of the service.
func (s *Addresses) probeGuests(a spec.Address, bridge string) []spec.Finding {
	if spec.Stealth(a.MAC) {
		return []spec.Finding{{Severity: spec.Warn,
			What: fmt.Sprintf("bridge %s delivers frames to the stealth MAC only to this node: guests on the bridge reach no other node", bridge),
			Fix:  "if there are guests, set mac_mode: multicast"}}
	}
	setting := "bridge-nf-call-iptables"
	if a.Addr.Is6() {
		setting = "bridge-nf-call-ip6tables"
	}
	if v, err := s.readSetting("net/bridge/" + setting); err != nil || v == 0 {
		return nil // the setting exists only with module br_netfilter
	}
	return []spec.Finding{{Severity: spec.Warn,
		What: fmt.Sprintf("the kernel filters frames that bridge %s forwards as if they were for this host: guests on the bridge reach no other node", bridge),
		Fix:  "sysctl -w net.bridge." + setting + "=0"}}
}
