package sockets

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// CheckPriority is the SO_PRIORITY of the sockets of health checks, by which the rules know their packets.
// Unlike a mark, it means nothing to policy routing.
const CheckPriority = 0xea45_c000

// TicklePriority marks the segments by which the agent has an end of a connection send an ACK.
const TicklePriority = 0xea45_d000

// MarkCheck gives a socket CheckPriority. It is for the Control field of a net.Dialer.
func MarkCheck(_, _ string, raw syscall.RawConn) error {
	return raw.Control(func(fd uintptr) {
		_ = SetPriority(int(fd), CheckPriority) // the agent may; a user's trial may not
	})
}

// SetPriority sets SO_PRIORITY. As constants, our priorities overflow an int of 32 bits.
func SetPriority(fd int, priority uint32) error {
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY, int(priority))
}

const (
	// ControlClass is the traffic class of what nodes tell each other: DSCP CS6, as routing protocols and VRRP have.
	ControlClass = 48 << 2
	// controlPriority is TC_PRIO_INTERACTIVE, the highest that needs no privilege. A witness has none.
	controlPriority = 6
)

// Prefer lets what a socket sends pass the clients' traffic in a full queue: this host's by the priority, and
// a switch's by the class. Otherwise a saturated link costs leases. A socket that refuses works all the same.
func Prefer(socket any) {
	c, ok := socket.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := c.SyscallConn(); err == nil {
		_ = PreferRaw("", "", raw)
	}
}

// PreferRaw is Prefer for the Control field of a net.Dialer or net.ListenConfig.
func PreferRaw(_, _ string, raw syscall.RawConn) error {
	return raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TOS, ControlClass)
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_TCLASS, ControlClass)
		_ = SetPriority(int(fd), controlPriority) // last: IP_TOS sets it, too
	})
}
