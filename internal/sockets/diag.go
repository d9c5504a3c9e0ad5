package sockets

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// From linux/inet_diag.h and linux/tcp.h.
const (
	tcpSockets = 18 // TCPDIAG_GETSOCK
	idSize     = 48 // struct inet_diag_sockid

	// Places in struct inet_diag_msg, and its length.
	idAt, deviceAt, expiresAt, unreadAt, unsentAt, userAt, inodeAt, messageSize = 4, 40, 52, 56, 60, 64, 68, 72
	// Its attributes.
	diagInfo, diagV6Only, diagCgroupID, diagSockopt = 2, 11, 21, 22
	// Places in struct tcp_info.
	lastSentAt, lastReceivedAt, allSegmentsInAt, segmentsInAt, segmentsOutAt = 44, 52, 140, 152, 156

	// freeBindBits are the bit fields freebind and transparent of inet_diag_sockopt, in either bit order.
	freeBindBits = 1<<2 | 1<<5
	// timeWaitLasts is TCP_TIMEWAIT_LEN.
	timeWaitLasts = time.Minute
)

var native = binary.NativeEndian

// request is a struct inet_diag_req_v2.
func request(family, protocol uint8, states States, id [idSize]byte) []byte {
	return append(native.AppendUint32([]byte{family, protocol, 0, 0}, uint32(states)), id[:]...)
}

// ofPort is the id that stands for all sockets of a local port, or of any with 0.
func ofPort(port uint16) (id [idSize]byte) {
	binary.BigEndian.PutUint16(id[:], port)
	return id
}

func askListeners(network string, states States, port uint16) (all []Listener, err error) {
	protocol := uint8(unix.IPPROTO_TCP)
	if network == "udp" {
		protocol = unix.IPPROTO_UDP
	}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		take := func(m []byte) { all = append(all, readListener(m)) }
		if err := ask(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, request(family, protocol, states, ofPort(port)), take); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// A Query selects TCP connections.
type Query struct {
	States States
	Port   uint16 // the local one; 0 for all
	Data   bool   // fill in Connection.Data
}

// Each calls take with each connection.
//
// The kernel looks into each place of a table for all sockets of the machine, which takes milliseconds.
// Only its older request, struct inet_diag_req, lists both families in one go.
func (q Query) Each(take func(Connection)) error {
	wanted, id := []byte{0, 0, 0, 0}, ofPort(q.Port)
	if q.Data {
		wanted[3] = 1 << (diagInfo - 1)
	}
	wanted = append(native.AppendUint32(append(wanted, id[:]...), uint32(q.States)), 0, 0, 0, 0)
	if err := ask(tcpSockets, unix.NLM_F_DUMP, wanted, func(m []byte) { take(readConnection(m)) }); err != nil {
		return fmt.Errorf("list sockets: %w", err)
	}
	return nil
}

// StateOf returns the state of one TCP connection, or 0 if there is none. The kernel lists no other socket for it.
func StateOf(local, peer netip.AddrPort) (state States) {
	id, family := ofPort(local.Port()), uint8(unix.AF_INET)
	if local.Addr().Is6() {
		family = unix.AF_INET6
	}
	binary.BigEndian.PutUint16(id[2:], peer.Port())
	copy(id[4:], local.Addr().AsSlice())
	copy(id[20:], peer.Addr().AsSlice())
	native.PutUint64(id[40:], math.MaxUint64) // INET_DIAG_NOCOOKIE
	_ = ask(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_ACK, request(family, unix.IPPROTO_TCP, ^States(0), id), func(m []byte) { state = 1 << m[1] })
	return state &^ listening
}

// ID names one socket. Its cookie protects a later one with the same addresses. The zero value cannot exist.
type ID struct {
	family uint8
	id     [idSize]byte
}

// Ends returns the socket's two addresses.
func (s ID) Ends() (local, peer netip.AddrPort) {
	m := [idAt + idSize]byte{s.family}
	copy(m[idAt:], s.id[:])
	return end(m[:], 0), end(m[:], 1)
}

// Received counts the segments that have reached the socket, also those without data. It is unknown once the socket is gone.
func (s ID) Received() (segments uint32, known bool) {
	wanted := request(s.family, unix.IPPROTO_TCP, ^States(0), s.id)
	wanted[2] = 1 << (diagInfo - 1)
	_ = ask(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_ACK, wanted, func(m []byte) {
		info := attribute(m, diagInfo)
		if len(info) >= allSegmentsInAt+4 {
			segments, known = native.Uint32(info[allSegmentsInAt:]), true
		}
	})
	return segments, known
}

// Destroy ends connections with a reset, and counts those that were still there. It goes on after a failure, and
// returns the first. The error is EOPNOTSUPP only if the kernel ends no connections at all.
func Destroy(all iter.Seq[ID]) (ended int, err error) {
	d, err := dial()
	if err != nil {
		return 0, err
	}
	defer unix.Close(d.fd)
	canDestroy := !errors.Is(d.destroy(ID{}), unix.EOPNOTSUPP)
	for s := range all {
		if !canDestroy {
			return 0, unix.EOPNOTSUPP
		}
		switch failure := d.destroy(s); {
		case failure == nil:
			ended++
		case errors.Is(failure, unix.ENOENT):
		case errors.Is(failure, unix.EOPNOTSUPP):
			// Older kernels keep time-wait sockets, such as an orphan in FIN_WAIT2. Its server has closed it already.
		default:
			err = cmp.Or(err, failure)
		}
	}
	return ended, err
}

func (d diag) destroy(s ID) error {
	return d.ask(unix.SOCK_DESTROY, unix.NLM_F_ACK, request(max(s.family, unix.AF_INET), unix.IPPROTO_TCP, ^States(0), s.id), func([]byte) {})
}

// diag is a socket for requests.
type diag struct {
	fd  int
	buf []byte
}

func dial() (diag, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	return diag{fd, make([]byte, 8<<10)}, err // the kernel sends no more at once to a reader with this buffer
}

// ask sends a request and calls take with each socket of the reply.
func ask(kind, flags uint16, body []byte, take func(message []byte)) error {
	d, err := dial()
	if err != nil {
		return err
	}
	defer unix.Close(d.fd)
	return d.ask(kind, flags, body, take)
}

func (d diag) ask(kind, flags uint16, body []byte, take func(message []byte)) error {
	fd, buf := d.fd, d.buf
	size := unix.NLMSG_HDRLEN + copy(buf[unix.NLMSG_HDRLEN:], body)
	native.PutUint32(buf, uint32(size))
	native.PutUint16(buf[4:], kind)
	native.PutUint16(buf[6:], unix.NLM_F_REQUEST|flags)
	if err := unix.Sendto(fd, buf[:size], 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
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
			case end && len(m.Data) >= 4 && native.Uint32(m.Data) != 0:
				return unix.Errno(-int32(native.Uint32(m.Data)))
			case end:
				return nil
			case len(m.Data) >= messageSize:
				take(m.Data)
			}
		}
	}
}

// end reads the local end (0) or the peer's (1) from a message. The id has both ports, then both addresses.
func end(m []byte, which int) netip.AddrPort {
	at := idAt + 4 + 16*which
	ip := netip.AddrFrom4([4]byte(m[at:]))
	if m[0] == unix.AF_INET6 {
		ip = netip.AddrFrom16([16]byte(m[at:])).Unmap()
	}
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(m[idAt+2*which:]))
}

// attribute returns the value of a message's attribute, or nil.
func attribute(m []byte, kind uint16) []byte {
	for rest := m[messageSize:]; len(rest) >= unix.NLA_HDRLEN; {
		size := int(native.Uint16(rest))
		if size < unix.NLA_HDRLEN || size > len(rest) {
			break
		}
		if native.Uint16(rest[2:]) == kind {
			return rest[unix.NLA_HDRLEN:size]
		}
		rest = rest[min((size+unix.NLA_ALIGNTO-1)&^(unix.NLA_ALIGNTO-1), len(rest)):]
	}
	return nil
}

func readListener(m []byte) Listener {
	l := Listener{Address: end(m, 0), Queued: native.Uint32(m[unreadAt:]), Inode: native.Uint32(m[inodeAt:]), device: native.Uint32(m[deviceAt:])}
	l.user = native.Uint32(m[userAt:])
	only := attribute(m, diagV6Only) // a connected socket has none
	l.DualStack = l.Address.Addr() == netip.IPv6Unspecified() && (len(only) == 0 || only[0] == 0)
	if id := attribute(m, diagCgroupID); len(id) >= 8 {
		l.Cgroup = native.Uint64(id)
	}
	if options := attribute(m, diagSockopt); len(options) > 0 {
		l.FreeBind = options[0]&freeBindBits != 0
	}
	return l
}

func readConnection(m []byte) Connection {
	c := Connection{
		Local: end(m, 0), Peer: end(m, 1), State: 1 << m[1], Held: native.Uint32(m[inodeAt:]) != 0,
		Unread: native.Uint32(m[unreadAt:]), Unsent: native.Uint32(m[unsentAt:]), ID: ID{m[0], [idSize]byte(m[idAt:])},
	}
	millis := func(b []byte) time.Duration { return time.Duration(native.Uint32(b)) * time.Millisecond }
	if info := attribute(m, diagInfo); len(info) >= segmentsOutAt+4 {
		c.Data = Data{
			Known: true, In: native.Uint32(info[segmentsInAt:]), Out: native.Uint32(info[segmentsOutAt:]),
			SinceIn: millis(info[lastReceivedAt:]), SinceOut: millis(info[lastSentAt:]),
		}
	} else if c.State == TimeWait {
		c.Data.SinceOut = max(timeWaitLasts-millis(m[expiresAt:]), 0)
	}
	return c
}
