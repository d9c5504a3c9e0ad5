package units

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"earshot/coordinator/health"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// A Socket waits for the clients of a service.
type Socket struct {
	health.Listener
	Protocol string
	// FreeBind: it can be bound to an address that the machine lacks.
	FreeBind bool
	// cgroup is the id of the cgroup that made it. The agent may not look at other processes' files.
	cgroup uint64
}

// Port is the socket's port, as in "tcp/80".
func (s Socket) Port() hashmode.Ports {
	return hashmode.Ports{Protocol: s.Protocol, First: s.Address.Port(), Last: s.Address.Port()}
}

// Serves reports whether clients of a service come to the socket.
func (s Socket) Serves(d cluster.Definition) bool {
	return s.Takes(d.Address.Addr()) && (len(d.Ports) == 0 || slices.ContainsFunc(d.Ports, func(text string) bool {
		p, _ := hashmode.ParsePorts(text) // they have been validated
		return p.Meets(s.Port())
	}))
}

// Sockets lists the TCP and UDP sockets of some services. With an error, it has those that it could list.
func Sockets(services []cluster.Definition) (all []Socket, err error) {
	for _, protocol := range []string{"tcp", "udp"} {
		if !slices.ContainsFunc(services, func(d cluster.Definition) bool { return uses(d, protocol) }) {
			continue
		}
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			failed := dump(protocol, family, func(s Socket) {
				if slices.ContainsFunc(services, s.Serves) {
					all = append(all, s)
				}
			})
			if failed != nil {
				err = fmt.Errorf("list %s sockets: %w", protocol, failed)
			}
		}
	}
	return all, err
}

func uses(d cluster.Definition, protocol string) bool {
	return len(d.Ports) == 0 || slices.ContainsFunc(d.Ports, func(text string) bool {
		p, _ := hashmode.ParsePorts(text)
		return p.Protocol == protocol
	})
}

// From linux/inet_diag.h.
const (
	requestSize  = 56 // struct inet_diag_req_v2
	messageSize  = 72 // struct inet_diag_msg
	diagV6Only   = 11
	diagCgroupID = 21
	diagSockopt  = 22
	// freeBindBits are the bit fields freebind and transparent of inet_diag_sockopt, in either bit order.
	freeBindBits = 1<<2 | 1<<5
)

// dump asks sock_diag for all sockets that wait for clients.
func dump(protocol string, family byte, take func(Socket)) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	number, state := byte(unix.IPPROTO_TCP), unix.BPF_TCP_LISTEN
	if protocol == "udp" {
		number, state = unix.IPPROTO_UDP, unix.BPF_TCP_CLOSE
	}
	m := make([]byte, unix.NLMSG_HDRLEN+requestSize)
	binary.NativeEndian.PutUint32(m, uint32(len(m)))
	binary.NativeEndian.PutUint16(m[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(m[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	m[unix.NLMSG_HDRLEN], m[unix.NLMSG_HDRLEN+1] = family, number
	binary.NativeEndian.PutUint32(m[unix.NLMSG_HDRLEN+4:], 1<<state)
	if err := unix.Sendto(fd, m, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	buf := make([]byte, 8<<10)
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
			switch end := m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR; {
			case end && len(m.Data) >= 4 && binary.NativeEndian.Uint32(m.Data) != 0:
				return unix.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
			case end:
				return nil
			case len(m.Data) >= messageSize:
				take(readSocket(protocol, m.Data))
			}
		}
	}
}

// readSocket reads a struct inet_diag_msg and the attributes behind it.
func readSocket(protocol string, m []byte) Socket {
	ip := netip.AddrFrom4([4]byte(m[8:]))
	if m[0] == unix.AF_INET6 {
		ip = netip.AddrFrom16([16]byte(m[8:])).Unmap()
	}
	s := Socket{Protocol: protocol}
	s.Address, s.Inode = netip.AddrPortFrom(ip, binary.BigEndian.Uint16(m[4:])), binary.NativeEndian.Uint32(m[68:])
	for rest := m[messageSize:]; len(rest) > unix.NLA_HDRLEN; {
		switch value := rest[unix.NLA_HDRLEN:]; binary.NativeEndian.Uint16(rest[2:]) {
		case diagV6Only:
			s.DualStack = ip == netip.IPv6Unspecified() && value[0] == 0
		case diagCgroupID:
			s.cgroup = binary.NativeEndian.Uint64(value)
		case diagSockopt:
			s.FreeBind = value[0]&freeBindBits != 0
		}
		size := (int(binary.NativeEndian.Uint16(rest)) + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		rest = rest[min(max(size, unix.NLA_HDRLEN), len(rest)):]
	}
	return s
}
