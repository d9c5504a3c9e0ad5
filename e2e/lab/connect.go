package lab

import (
	"errors"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// Connect begins a connection of a kind such as unix.SOCK_STREAM. The first read or write waits for the handshake.
// Unlike Dial, it holds no thread meanwhile, as hundreds would in an outage. And the connection sends no keepalives
// that would find a dead node.
func (n *Namespace) Connect(kind int, source netip.Addr, target netip.AddrPort) (*os.File, error) {
	family := unix.AF_INET
	if source.Is6() {
		family = unix.AF_INET6
	}
	var fd int
	err := n.Do(func() (err error) {
		fd, err = unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := unix.Bind(fd, sockaddr(netip.AddrPortFrom(source, 0))); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	err = unix.Connect(fd, sockaddr(target))
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), source.String()), nil
}

func sockaddr(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}
