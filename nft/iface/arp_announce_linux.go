package iface

import (
	"errors"
	"fmt"
	"os"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// ARP requests must carry the node's own address: strict routers ignore a request whose sender is
// the virtual IP. The setting arp_announce does this. It is raised on the interfaces of the
// services, and nf_tables keeps its former value, so that any later process can set it back.

// ownARPSource is the value of arp_announce with which the kernel always takes the best local
// address.
const ownARPSource = 2

func arpAnnounce(ifname string) string { return "net/ipv4/conf/" + ifname + "/arp_announce" }

// KeepARPAnnounce returns the values of arp_announce to remember, by interface, while the addresses are shared.
// recorded are the values that nf_tables has. Interfaces without a virtual IP get their former value back.
func (s *Addresses) KeepARPAnnounce(recorded map[string]int, all []spec.Address) (map[string]int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	former := map[string]int{}
	for _, a := range all {
		if !a.Addr.Is4() {
			continue
		}
		if was, ok := recorded[a.Interface]; ok {
			former[a.Interface] = was
		} else if was, ok := s.former[a.Interface]; ok {
			former[a.Interface] = was // somebody removed the record
		} else if was, err := s.readSetting(arpAnnounce(a.Interface)); err == nil && was < ownARPSource {
			former[a.Interface] = was
		}
	}
	for ifname, was := range recorded {
		if _, ok := former[ifname]; !ok {
			if _, err := s.restoreARPAnnounce(ifname, was); err != nil {
				return nil, err
			}
		}
	}
	s.former = former
	return former, nil
}

// restoreARPAnnounce sets the former value again, unless others have changed the setting since. It
// reports whether it did.
func (s *Addresses) restoreARPAnnounce(ifname string, was int) (bool, error) {
	now, err := s.readSetting(arpAnnounce(ifname))
	if errors.Is(err, os.ErrNotExist) || err == nil && now != ownARPSource || was >= ownARPSource {
		return false, nil // an interface that is gone took its setting with it
	}
	if err != nil {
		return false, fmt.Errorf("set arp_announce of %s back to %d: %w", ifname, was, err)
	}
	if err := s.setARPAnnounce(ifname, was); err != nil {
		return false, fmt.Errorf("set arp_announce of %s back to %d: %w", ifname, was, err)
	}
	return true, nil
}

// raiseARPAnnounce reports whether it changed the setting.
func (s *Addresses) raiseARPAnnounce(ifname string) bool {
	warn := func(err error) {
		s.repeats.Warn(s.log, "cannot set arp_announce to 2: strict routers may ignore ARP requests of this node", "interface", ifname, "error", err)
	}
	now, err := s.readSetting(arpAnnounce(ifname))
	if err != nil {
		warn(err)
		return false
	}
	if now >= ownARPSource {
		return false
	}
	if err := s.setARPAnnounce(ifname, ownARPSource); err != nil {
		warn(err)
		return false
	}
	return true
}

// setARPAnnounce changes the setting by netlink, because containers cannot write to /proc/sys.
func (s *Addresses) setARPAnnounce(ifname string, value int) error {
	const number = 18 // IPV4_DEVCONF_ARP_ANNOUNCE
	link, err := s.links.LinkByName(ifname)
	if err != nil {
		return err
	}
	request := nl.NewNetlinkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK)
	which := nl.NewIfInfomsg(unix.AF_UNSPEC)
	which.Index = int32(link.Attrs().Index)
	request.AddData(which)
	settings := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	settings.AddRtAttr(unix.AF_INET, nil).AddRtAttr(unix.IFLA_INET_CONF, nil).AddRtAttr(number, nl.Uint32Attr(uint32(value)))
	request.AddData(settings)
	return s.ns.Do(func() error {
		_, err := request.Execute(unix.NETLINK_ROUTE, 0)
		return err
	})
}

func (s *Addresses) readSetting(name string) (value int, err error) {
	err = s.ns.Do(func() error {
		value, err = sysctl.Read(name)
		return err
	})
	return value, err
}
