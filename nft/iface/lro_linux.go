package iface

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Large receive offload (LRO) merges segments into packets that cannot be sent on. VMware and Hyper-V turn it on
// at each boot. So a node that relays turns it off and leaves it off, as the kernel does for forwarding.

// flagLRO is ETH_FLAG_LRO. It has the same place among the first 32 features.
const flagLRO = 1 << 15

// An ethtool gives the driver of an interface a command, which is the first word. The driver writes into the others.
type ethtool func(ifname string, words []uint32) error

func (s *Addresses) ethtool(ifname string, words []uint32) error {
	request := struct {
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [24]byte
	}{data: unsafe.Pointer(&words[0])}
	copy(request.name[:unix.IFNAMSIZ-1], ifname)
	return s.ns.WithSocket(func(fd int) error {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request))); errno != 0 {
			return errno
		}
		return nil
	})
}

// lro reports whether LRO is on, and whether the driver lets it be changed. A driver that does not reply has no LRO.
func (ask ethtool) lro(ifname string) (on, changeable bool) {
	const available, active = 2, 4 // in struct ethtool_gfeatures with one block
	words := []uint32{unix.ETHTOOL_GFEATURES, 1, 0, 0, 0, 0}
	if ask(ifname, words) != nil {
		return false, false
	}
	return words[active]&flagLRO != 0, words[available]&flagLRO != 0
}

// fixedLRO reports whether LRO is on for good.
func (ask ethtool) fixedLRO(ifname string) bool {
	on, changeable := ask.lro(ifname)
	return on && !changeable
}

// turnOffLRO reports whether LRO was on, and whether it still is.
func (ask ethtool) turnOffLRO(ifname string) (was, is bool) {
	was, changeable := ask.lro(ifname)
	if !was || !changeable {
		return was, was
	}
	if flags := []uint32{unix.ETHTOOL_GFLAGS, 0}; ask(ifname, flags) == nil {
		_ = ask(ifname, []uint32{unix.ETHTOOL_SFLAGS, flags[1] &^ flagLRO}) // the next look shows the result
	}
	is, _ = ask.lro(ifname)
	return true, is
}

// keepsLRO turns LRO off, and reports whether that has failed.
func (s *Addresses) keepsLRO(ifname string) bool {
	was, is := ethtool(s.ethtool).turnOffLRO(ifname)
	if was && !is {
		s.log.Info("turned large receive offload (LRO) off, because merged packets cannot be relayed", "interface", ifname)
	}
	return is
}
