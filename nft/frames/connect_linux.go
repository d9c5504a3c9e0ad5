package frames

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// connect is a whole test handshake with the active node. A standby does not have the address, so its kernel would
// reset a handshake of raw frames. It can be an ordinary client instead, also from another network.
func (t *Tester) connect(a spec.Address, port uint16) (step spec.Step, err error) {
	if a.Addr.Is6() {
		_ = t.resolveActive(a) // otherwise the kernel asks
	}
	dialer := net.Dialer{Timeout: segmentTries * segmentWait, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.BindToDevice(int(fd), a.Interface) }) // otherwise the routes decide
	}}
	err = t.taps.ns.Do(func() error {
		c, err := dialer.Dial("tcp", netip.AddrPortFrom(a.Addr, port).String())
		timeout, isNet := errors.AsType[net.Error](err)
		switch {
		case err == nil:
			step = spec.StepComplete
			return c.Close()
		case errors.Is(err, unix.ECONNREFUSED):
			step = spec.StepReset
		case errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.EACCES):
			step = spec.StepUnreachable
		case isNet && timeout.Timeout():
			step = spec.StepNoReply
		default:
			return err
		}
		return nil
	})
	return step, err
}

// resolveActive gives the kernel the MAC of an IPv6 virtual IP. The kernel's own solicitation would attract the
// address: see solicitAll.
func (t *Tester) resolveActive(a spec.Address) error {
	mac, err := FindMAC(t.taps.ns, spec.Address{Addr: a.Addr, Interface: a.Interface})
	if mac == nil {
		return err
	}
	return t.taps.ns.Do(func() error {
		l, err := route.FindLink(a.Interface)
		if err != nil {
			return err
		}
		entry := netlink.Neigh{LinkIndex: l.Index, Family: unix.AF_INET6, IP: a.Addr.AsSlice(), HardwareAddr: mac, State: netlink.NUD_REACHABLE}
		return route.WithHandle(func(h *netlink.Handle) error {
			known, err := h.NeighList(l.Index, unix.AF_INET6)
			static := slices.ContainsFunc(known, func(n netlink.Neigh) bool {
				return n.IP.Equal(entry.IP) && n.State&(netlink.NUD_PERMANENT|netlink.NUD_NOARP) != 0
			})
			if static || err != nil {
				return err
			}
			return h.NeighSet(&entry)
		})
	})
}
