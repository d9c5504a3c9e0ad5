package sockets

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// A Process stands for its network namespace. Everybody may read that in /proc, whereas sock_diag
// would need CAP_SYS_ADMIN to enter it.
type Process int

// Net is the path of a file about the namespace.
func (p Process) Net(file string) string { return fmt.Sprintf("/proc/%d/net/%s", p, file) }

// Listeners lists the sockets that take the clients of an address. Without an address, all on the port do.
func (p Process) Listeners(network string, at netip.AddrPort) (all []Listener, err error) {
	files := []string{network, network + "6"}
	if at.Addr().Is6() {
		files = files[1:]
	}
	for _, file := range files {
		err = eachProcLine(p.Net(file), func(l Listener, state States, _ []string) bool {
			waits := state&(listening|unconnected) != 0
			takes := !at.Addr().IsValid() || l.Takes(at.Addr())
			if waits && takes && l.Address.Port() == at.Port() {
				all = append(all, l)
			}
			return waits || network == "udp" // TCP's listeners come before its connections
		})
		enough := len(all) > 0 && at.Addr().IsValid() // IPv4 clients prefer an IPv4 socket
		if err != nil || enough {
			break
		}
	}
	return all, err
}

// mostLines bounds the TCP sockets that Connections reads for each family.
const mostLines = 10_000

// Connections calls take with the TCP connections of a local port. They have no Data. In its place, slow says
// that the client's last data got no prompt answer. It may have got a late one.
func (p Process) Connections(port uint16, take func(c Connection, slow bool)) error {
	for _, file := range []string{"tcp", "tcp6"} {
		lines := 0
		err := eachProcLine(p.Net(file), func(l Listener, state States, fields []string) bool {
			if l.Address.Port() == port && state&Open != 0 {
				peer, _ := parseProcAddress(fields[2])
				sendQueue, _, _ := strings.Cut(fields[4], ":")
				unsent, _ := strconv.ParseUint(sendQueue, 16, 32)
				c := Connection{Local: l.Address, Peer: peer, State: state, Held: l.Inode != 0, Unread: l.Queued, Unsent: uint32(unsent)}
				take(c, answersSlowly(fields))
			}
			lines++
			return lines < mostLines
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// answersSlowly reads the state of delayed ACKs. Their timeout is 0 until data has come. The kernel is in its
// mode "pingpong" while the server answers within that timeout.
func answersSlowly(fields []string) bool {
	const timeoutAt, modeAt, pingpong = 13, 14, 1
	if len(fields) <= modeAt {
		return false
	}
	mode, _ := strconv.Atoi(fields[modeAt])
	return fields[timeoutAt] != "0" && mode&pingpong == 0
}
