package iface

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// An interface takes frames to the cluster MAC by an entry that outlives this process. For a
// multicast MAC, that is the kernel's "global" use of it (ip maddress add). For a stealth MAC, it
// is an entry in the interface's own forwarding database (bridge fdb add … self).

// ifreq is struct ifreq with ifr_hwaddr.
type ifreq struct {
	name [unix.IFNAMSIZ]byte
	_    uint16 // family
	mac  [14]byte
	_    [8]byte
}

// addMAC has an interface take frames to the cluster MAC, and reports whether it did not before.
func (s *Addresses) addMAC(at spec.Place) (bool, error) {
	if !spec.Stealth(at.MAC) {
		return s.addMulticast(at)
	}
	err := s.changeStealth(at, s.links.NeighAdd)
	switch {
	case errors.Is(err, unix.EEXIST):
		return false, nil
	case errors.Is(err, unix.EOPNOTSUPP):
		return false, &spec.UnsupportedError{Feature: "a stealth MAC on " + at.Interface, Needs: "an interface that takes several MACs, or a multicast MAC", Err: err}
	case err != nil:
		return false, fmt.Errorf("add MAC %s to %s: %w", at.MAC, at.Interface, err)
	}
	return true, nil
}

// addMulticast is addMAC for a multicast MAC. The kernel's list has a line for each address, so one Put reads it once.
func (s *Addresses) addMulticast(at spec.Place) (bool, error) {
	if s.macs == nil {
		s.macs, _ = s.multicastMACs() // to add a MAC again does no harm
	}
	if s.macs[at.String()] {
		return false, nil
	}
	if err := s.changeMulticast(unix.SIOCADDMULTI, at); err != nil {
		return false, fmt.Errorf("add MAC %s to %s: %w", at.MAC, at.Interface, err)
	}
	s.macs[at.String()] = true
	return true, nil
}

// removeMAC undoes addMAC, and reports whether the MAC was there.
func (s *Addresses) removeMAC(at spec.Place) (bool, error) {
	var err error
	if spec.Stealth(at.MAC) {
		err = s.changeStealth(at, s.links.NeighDel)
	} else {
		err = s.changeMulticast(unix.SIOCDELMULTI, at)
	}
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("remove MAC %s from %s: %w", at.MAC, at.Interface, err)
	}
	return true, nil
}

// multicastMACs lists the places whose interface has the multicast MAC by global use.
func (s *Addresses) multicastMACs() (map[string]bool, error) {
	var text []byte
	err := s.ns.Do(func() error {
		var err error
		text, err = os.ReadFile("/proc/thread-self/net/dev_mcast")
		return err
	})
	there := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		// index, interface, users, global users, MAC
		f := strings.Fields(line)
		if len(f) != 5 || f[3] == "0" {
			continue
		}
		if mac, err := hex.DecodeString(f[4]); err == nil {
			there[spec.Place{Interface: f[1], MAC: mac}.String()] = true
		}
	}
	return there, err
}

func (s *Addresses) changeMulticast(request uintptr, at spec.Place) error {
	return s.ns.WithSocket(func(fd int) error {
		var r ifreq
		copy(r.name[:unix.IFNAMSIZ-1], at.Interface)
		copy(r.mac[:], at.MAC)
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(&r))); errno != 0 {
			return errno
		}
		return nil
	})
}

// hasStealthMAC reports whether an interface takes frames to the stealth MAC. It has a connection of its own, so that
// nobody else waits for the kernel's reply.
func (s *Addresses) hasStealthMAC(at spec.Place) (has bool, err error) {
	err = s.ns.Do(func() error {
		link, err := netlink.LinkByName(at.Interface)
		if err != nil {
			return err
		}
		entries, err := netlink.NeighList(link.Attrs().Index, unix.AF_BRIDGE)
		has = slices.ContainsFunc(entries, func(e netlink.Neigh) bool {
			return e.Flags&netlink.NTF_SELF != 0 && bytes.Equal(e.HardwareAddr, at.MAC)
		})
		return err
	})
	return has, err
}

func (s *Addresses) changeStealth(at spec.Place, write func(*netlink.Neigh) error) error {
	link, err := s.links.LinkByName(at.Interface)
	if err != nil {
		return fmt.Errorf("%w: %w", unix.ENODEV, err)
	}
	return write(&netlink.Neigh{
		LinkIndex: link.Attrs().Index, Family: unix.AF_BRIDGE, Flags: netlink.NTF_SELF,
		State: netlink.NUD_PERMANENT, HardwareAddr: at.MAC,
	})
}
