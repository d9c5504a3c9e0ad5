package conntrack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// States of TCP sockets (net/tcp_states.h).
const (
	tcpEstablished = 1
	tcpSynSent     = 2
	tcpSynRecv     = 3
	tcpFinWait1    = 4
	tcpFinWait2    = 5
	tcpCloseWait   = 8
	tcpLastAck     = 9
	tcpClosing     = 11
)

const (
	// openStates are the states of a socket with a peer, but for TIME_WAIT: a busy server has a
	// hundred times as many of those.
	openStates = 1<<tcpEstablished | 1<<tcpSynSent | 1<<tcpSynRecv | 1<<tcpFinWait1 | 1<<tcpFinWait2 |
		1<<tcpCloseWait | 1<<tcpLastAck | 1<<tcpClosing
	// halfOpen is the state after a SYN-ACK. The kernel repeats it for a minute, until the client
	// answers.
	halfOpen = 1 << tcpSynRecv
)

// A socket is a TCP socket with a peer.
type socket struct {
	family, state uint8
	ends          tuple
	id            [socketID]byte
}

// sockets lists the TCP sockets in some states.
func (t *Table) sockets(states uint32) (all []socket, err error) {
	err = t.ns.Do(func() error {
		all, err = listSockets(states)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EOPNOTSUPP) {
			err = &spec.UnsupportedError{Feature: "listing connections", Needs: "Linux 4.5 with CONFIG_INET_DIAG and CONFIG_INET_TCP_DIAG", Err: err}
		}
		return err
	})
	return all, err
}

// Lengths of linux/inet_diag.h in bytes: struct inet_diag_sockid, and what precedes it in struct
// inet_diag_msg, in struct inet_diag_req_v2 and in struct inet_diag_req.
const (
	socketID        = 48
	beforeID        = 4
	beforeWanted    = 8
	beforeOldWanted = 4
)

// listSockets lists the sockets in the namespace of this thread. The IPv4 connections of a server that
// listens on [::] have the family AF_INET6.
//
// The kernel looks into each place of a table for all sockets of the machine, which takes milliseconds.
// Only its older request, TCPDIAG_GETSOCK, lists both families in one go.
func listSockets(states uint32) (sockets []socket, err error) {
	err = eachSocket(states, 0, func(m []byte) { sockets = append(sockets, readSocket(m)) })
	return sockets, err
}

// eachSocket calls a function with the message of each of these sockets. It has the attributes whose bits are set.
func eachSocket(states uint32, attributes uint8, take func(message []byte)) error {
	const tcpSockets = 18 // TCPDIAG_GETSOCK
	request := nl.NewNetlinkRequest(tcpSockets, unix.NLM_F_DUMP)
	wanted := make([]byte, beforeOldWanted+socketID, beforeOldWanted+socketID+8) // struct inet_diag_req
	wanted[beforeOldWanted-1] = attributes
	request.AddRawData(append(binary.NativeEndian.AppendUint32(wanted, states), 0, 0, 0, 0))
	messages, err := request.Execute(unix.NETLINK_INET_DIAG, tcpSockets)
	if err != nil {
		return fmt.Errorf("list sockets: %w", err)
	}
	for _, m := range messages {
		if len(m) >= beforeID+socketID {
			take(m)
		}
	}
	return nil
}

// readSocket reads a struct inet_diag_msg: family, state, two bytes, and the id: both ports and
// both addresses in network order, interface and cookie.
func readSocket(m []byte) socket {
	s := socket{family: m[0], state: m[1], id: [socketID]byte(m[beforeID:])}
	length := 4
	if s.family == unix.AF_INET6 {
		length = 16
	}
	local, _ := netip.AddrFromSlice(s.id[4 : 4+length])
	remote, _ := netip.AddrFromSlice(s.id[20 : 20+length])
	s.ends = tuple{
		client: netip.AddrPortFrom(remote.Unmap(), binary.BigEndian.Uint16(s.id[2:])),
		server: netip.AddrPortFrom(local.Unmap(), binary.BigEndian.Uint16(s.id[0:])),
	}
	return s
}

// destroy ends the socket. The cookie in the id protects a later socket with the same addresses.
func (s socket) destroy() error {
	request := nl.NewNetlinkRequest(nl.SOCK_DESTROY, unix.NLM_F_ACK)
	request.AddRawData(wantedSockets(s.family, ^uint32(0), s.id))
	_, err := request.Execute(unix.NETLINK_INET_DIAG, 0)
	return err
}

// wantedSockets is the kernel's struct inet_diag_req_v2: family, protocol, extensions and a pad,
// states, and the id.
func wantedSockets(family uint8, states uint32, id [socketID]byte) []byte {
	b := make([]byte, beforeWanted, beforeWanted+socketID)
	b[0], b[1] = family, unix.IPPROTO_TCP
	binary.NativeEndian.PutUint32(b[4:], states)
	return append(b, id[:]...)
}
