// Package sockets lists the TCP and UDP sockets of the calling thread's network namespace, and marks the
// agent's own.
//
// It asks sock_diag, because /proc/net/tcp walks through every connection of a busy server. Many kernels
// lack that module for UDP. Then /proc lists what waits for clients, with fewer details.
package sockets

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// States is a set of socket states (net/tcp_states.h).
type States uint32

const (
	Established States = 2 << iota
	SynSent
	// HalfOpen is the state after a SYN-ACK. The kernel repeats it for a minute, until the client answers.
	HalfOpen
	FinWait1
	FinWait2
	TimeWait
	unconnected // of a UDP socket
	CloseWait
	LastAck
	listening
	bothClosing

	// Closing: one side has sent its FIN.
	Closing = FinWait1 | FinWait2 | CloseWait | LastAck | bothClosing
	// Open are the states with a peer, but for TimeWait: a busy server has a hundred times as many of those.
	Open = Established | SynSent | HalfOpen | Closing
)

// A Listener is a socket that waits for clients.
type Listener struct {
	Address netip.AddrPort
	// DualStack is set for a socket on [::] that takes IPv4 clients, too. /proc does not tell, so there all do.
	DualStack bool
	Inode     uint32
	// FreeBind: it can be bound to an address that the machine lacks.
	FreeBind bool
	// Cgroup is the id of the cgroup that made it. The agent may not look at other processes' files.
	Cgroup uint64
	// Queued is what the server has not taken yet: TCP connections, or bytes of UDP datagrams.
	Queued uint32

	device uint32 // the index of the interface that it is bound to, or 0
	user   uint32
}

// User is the id of the user who made the socket.
func (l Listener) User() uint32 { return l.user }

// Takes reports whether the socket gets packets that are sent to an address.
func (l Listener) Takes(to netip.Addr) bool {
	own := l.Address.Addr()
	return own == to || own.IsUnspecified() && (own.Is4() == to.Is4() || l.DualStack) && !l.elsewhere(to)
}

// elsewhere reports that the socket is bound to an interface without the address, as libvirt's DHCP server is.
func (l Listener) elsewhere(address netip.Addr) bool {
	if l.device == 0 {
		return false
	}
	link, err := netlink.LinkByIndex(int(l.device))
	if err != nil || link.Type() == "vrf" {
		return false
	}
	all, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	return err == nil && !slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.IP.Equal(net.IP(address.AsSlice())) })
}

// Listeners lists the sockets that listen on a port of "tcp" or "udp". With port 0 it lists all ports.
func Listeners(network string, port uint16) ([]Listener, error) {
	if network == "udp" {
		return list(network, unconnected, port)
	}
	return list(network, listening, port)
}

// BoundUDP lists all UDP sockets: also connected sockets, and the sockets of the kernel's tunnels.
func BoundUDP() ([]Listener, error) { return list("udp", unconnected|Established, 0) }

// noDiag has the protocols for which the kernel lacks sock_diag. Each further request would run modprobe.
var noDiag = map[string]*atomic.Bool{"tcp": {}, "udp": {}}

func list(network string, states States, port uint16) (all []Listener, err error) {
	lacks, known := noDiag[network]
	if !known {
		return nil, fmt.Errorf("list %s sockets: %w", network, errors.ErrUnsupported)
	}
	if !lacks.Load() {
		all, err = askListeners(network, states, port)
		if Missing(err) {
			lacks.Store(true)
		}
	}
	if lacks.Load() {
		all, err = readProc(network, states)
	}
	if err != nil {
		return nil, fmt.Errorf("list %s sockets: %w", network, err)
	}
	return slices.DeleteFunc(all, func(l Listener) bool { return port != 0 && l.Address.Port() != port }), nil
}

// Missing reports whether an error of a list means that the kernel lacks sock_diag for the protocol.
func Missing(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPROTONOSUPPORT)
}

// A Connection is a TCP socket with a peer. IPv4 addresses are plain, also for a server on [::].
type Connection struct {
	Local, Peer netip.AddrPort
	State       States
	// Held: a process has the socket. It has not while the connection waits in the queue, or after it has closed it.
	Held bool
	// Unread and Unsent are bytes. A FIN counts as one.
	Unread, Unsent uint32
	// Data is filled in only on request.
	Data Data

	ID ID
}

// Data says what has passed through a connection.
type Data struct {
	// Known is false once the process has closed the socket, and all is sent.
	Known bool
	// In and Out count the segments with data.
	In, Out uint32
	// SinceIn and SinceOut are the times since the last of them, or since the handshake. In the state
	// TimeWait, SinceOut is the time since the connection ended.
	SinceIn, SinceOut time.Duration
}

// Unanswered reports that the client has spoken last.
func (d Data) Unanswered() bool {
	// The times are in ticks, and a first request may come in the tick of the handshake. Any later tie counts as
	// answered: each quick reply makes one, and tcp_info does not have the order within a tick.
	return d.SinceIn < d.SinceOut || d.In > 0 && d.Out == 0
}
