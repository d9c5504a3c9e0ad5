package frames

import (
	"errors"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// connect is a whole test handshake with the active node. A standby does not have the address, so its kernel would
// reset a handshake of raw frames. It can be an ordinary client instead, also from another network.
func (t *Tester) connect(a spec.Address, port uint16) (step spec.Step, err error) {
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
