package health

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// A Listener is a socket of this network namespace that waits for clients.
type Listener struct {
	Address netip.AddrPort
	// DualStack is set for a socket on [::] that takes IPv4 clients, too.
	DualStack bool
	Inode     uint32
	// FreeBind: it can be bound to an address that the machine lacks.
	FreeBind bool
	// Cgroup is the id of the cgroup that made it. The agent may not look at other processes' files.
	Cgroup uint64
	// queued is what the server has not taken yet: TCP connections, or bytes of UDP datagrams.
	queued uint32
}

// From linux/inet_diag.h and net/tcp_states.h.
const (
	diagRequestSize = 56 // struct inet_diag_req_v2
	diagMessageSize = 72 // struct inet_diag_msg
	diagV6Only      = 11 // INET_DIAG_SKV6ONLY
	diagCgroupID    = 21
	diagSockopt     = 22
	stateListen     = 10
	stateNoPeer     = 7 // TCP_CLOSE, the state of a UDP socket that is not connected
	// freeBindBits are the bit fields freebind and transparent of inet_diag_sockopt, in either bit order.
	freeBindBits = 1<<2 | 1<<5
)

// Listeners lists the sockets that listen on a port of "tcp" or "udp". It uses sock_diag, because
// /proc/net/tcp walks through every connection of a busy server.
func Listeners(network string, port uint16) ([]Listener, error) {
	var all []Listener
	err := EachListener(network, port, func(l Listener) {
		if l.Address.Port() == port {
			all = append(all, l)
		}
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// EachListener calls take with each of them, those of IPv4 first. With port 0 it lists all ports.
func EachListener(network string, port uint16, take func(Listener)) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return fmt.Errorf("list %s sockets: %w", network, err)
	}
	defer unix.Close(fd)
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		if err := dump(fd, diagRequest(family, network, port), func(m []byte) { take(readListener(m)) }); err != nil {
			return fmt.Errorf("list %s sockets: %w", network, err)
		}
	}
	return nil
}

func diagRequest(family byte, network string, port uint16) []byte {
	protocol, state := byte(unix.IPPROTO_TCP), stateListen
	if network == "udp" {
		protocol, state = unix.IPPROTO_UDP, stateNoPeer
	}
	m := make([]byte, unix.NLMSG_HDRLEN+diagRequestSize)
	binary.NativeEndian.PutUint32(m, uint32(len(m)))
	binary.NativeEndian.PutUint16(m[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(m[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	body := m[unix.NLMSG_HDRLEN:]
	body[0], body[1] = family, protocol
	binary.NativeEndian.PutUint32(body[4:], 1<<state)
	binary.BigEndian.PutUint16(body[8:], port)
	return m
}

// dump sends a request and calls take with each socket of the reply.
func dump(fd int, request []byte, take func(message []byte)) error {
	if err := unix.Sendto(fd, request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	buf := make([]byte, 8<<10) // the kernel sends no more at once to a reader with this buffer
	for {
		n, err := unix.Read(fd, buf)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(buf[:n])
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
				return dumpResult(m.Data)
			}
			if len(m.Data) >= diagMessageSize {
				take(m.Data)
			}
		}
	}
}

// dumpResult reads the error number that ends a dump.
func dumpResult(data []byte) error {
	if len(data) < 4 {
		return nil
	}
	switch errno := unix.Errno(-int32(binary.NativeEndian.Uint32(data))); errno {
	case 0:
		return nil
	case unix.ENOENT:
		return errors.New("the kernel lacks the module tcp_diag or udp_diag")
	default:
		return errno
	}
}

// readListener reads a struct inet_diag_msg and the attributes behind it.
func readListener(m []byte) Listener {
	ip := netip.AddrFrom4([4]byte(m[8:]))
	if m[0] == unix.AF_INET6 {
		ip = netip.AddrFrom16([16]byte(m[8:])).Unmap()
	}
	l := Listener{
		Address: netip.AddrPortFrom(ip, binary.BigEndian.Uint16(m[4:])),
		queued:  binary.NativeEndian.Uint32(m[56:]),
		Inode:   binary.NativeEndian.Uint32(m[68:]),
	}
	for rest := m[diagMessageSize:]; len(rest) > unix.NLA_HDRLEN; {
		switch value := rest[unix.NLA_HDRLEN:]; binary.NativeEndian.Uint16(rest[2:]) {
		case diagV6Only:
			l.DualStack = ip == netip.IPv6Unspecified() && value[0] == 0
		case diagCgroupID:
			l.Cgroup = binary.NativeEndian.Uint64(value)
		case diagSockopt:
			l.FreeBind = value[0]&freeBindBits != 0
		}
		size := (int(binary.NativeEndian.Uint16(rest)) + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		rest = rest[min(max(size, unix.NLA_HDRLEN), len(rest)):]
	}
	return l
}

// Takes reports whether the socket gets packets that are sent to an address.
func (l Listener) Takes(to netip.Addr) bool {
	own := l.Address.Addr()
	return own == to || own.IsUnspecified() && (own.Is4() == to.Is4() || l.DualStack)
}
