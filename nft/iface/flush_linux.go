package iface

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"earshot/nft/spec"
)

// Flush removes every virtual IP with its MAC, sets arp_announce back, and returns in words what it did. placed and
// former are what nf_tables has recorded. Without a record, Flush finds the addresses by their marks.
func (s *Addresses) Flush(placed map[netip.Addr]spec.Place, former map[string]int) (removed []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, err := s.list()
	if err != nil {
		return nil, err
	}
	places := map[string]spec.Place{}
	for _, at := range placed {
		places[at.String()] = at
	}
	for _, a := range all {
		if !a.shared() {
			continue
		}
		if err := s.remove(a); err != nil {
			return removed, err
		}
		if a.ip.IsMulticast() {
			removed = append(removed, fmt.Sprintf("multicast group %s on %s", a.ip, a.ifname))
			continue
		}
		removed = append(removed, fmt.Sprintf("address %s on %s", a.ip, a.ifname))
		if _, known := placed[a.ip]; !known {
			for _, mac := range []net.HardwareAddr{spec.DefaultMAC(a.ip), spec.StealthMAC(a.ip)} {
				at := spec.Place{Interface: a.ifname, MAC: mac}
				places[at.String()] = at
			}
		}
	}
	for _, at := range places {
		if err := s.leaveGroup(at); err != nil {
			return removed, err
		}
		was, err := s.removeMAC(at)
		if err != nil {
			return removed, err
		}
		if was {
			removed = append(removed, fmt.Sprintf("MAC %s on %s", at.MAC, at.Interface))
		}
	}
	for _, ifname := range slices.Sorted(maps.Keys(former)) {
		was, err := s.restoreARPAnnounce(ifname, former[ifname])
		if err != nil {
			return removed, err
		}
		if was {
			removed = append(removed, fmt.Sprintf("arp_announce 2 of %s, which is %d again", ifname, former[ifname]))
		}
	}
	return removed, nil
}
