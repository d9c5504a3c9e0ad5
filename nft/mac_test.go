package nft

import (
	"bytes"
	"encoding/hex"
	"net"
	"slices"
	"strings"
	"unsafe"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// joined lists the multicast MACs that an interface has for good. The lines have index, interface,
// users, global users and MAC.
func (f *planeFixture) joined(ifname string) (macs []net.HardwareAddr) {
	f.T.Helper()
	for line := range strings.Lines(f.Node.Net("dev_mcast")) {
		fields := strings.Fields(line)
		if len(fields) == 5 && fields[1] == ifname && fields[3] != "0" {
			mac, err := hex.DecodeString(fields[4])
			require.NoError(f.T, err)
			macs = append(macs, mac)
		}
	}
	return macs
}

// dropMAC makes an interface ignore frames to the MAC of a service.
func (f *planeFixture) dropMAC(s spec.Service) {
	f.T.Helper()
	f.Node.Do(func() {
		link, err := netlink.LinkByName(s.Interface)
		require.NoError(f.T, err)
		if spec.Stealth(s.MAC) {
			require.NoError(f.T, netlink.NeighDel(&netlink.Neigh{LinkIndex: link.Attrs().Index, Family: unix.AF_BRIDGE, Flags: netlink.NTF_SELF, State: netlink.NUD_PERMANENT, HardwareAddr: s.MAC}))
			return
		}
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
		require.NoError(f.T, err)
		defer unix.Close(fd)
		var request [40]byte // name, family, MAC
		copy(request[:], s.Interface)
		copy(request[unix.IFNAMSIZ+2:], s.MAC)
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCDELMULTI, uintptr(unsafe.Pointer(&request))); errno != 0 {
			f.T.Fatal(errno)
		}
	})
}

// whole reports whether a service has its MAC and, for IPv4, its setting.
func (f *planeFixture) whole(s spec.Service) bool {
	f.T.Helper()
	mac := f.taken(s.MAC)
	if !spec.Stealth(s.MAC) {
		mac = slices.ContainsFunc(f.joined(s.Interface), func(m net.HardwareAddr) bool { return bytes.Equal(m, s.MAC) })
	}
	return mac && (s.Address.Is6() || f.announcing() == 2)
}
