package health

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/internal/sockets"
)

// Some servers open a socket for each address, when the machine gets that: BIND, and dnsmasq with bind-dynamic. A
// standby lacks the virtual IP, so there a socket check goes by the other sockets of the port (O13).

// bindLimit is how long such a server may take to notice the virtual IP. ntpd takes two or three seconds.
const bindLimit = 5 * time.Second

// latePorts are the ports of DNS and NTP, whose servers do that for all their ports. Any other server that listens only on
// loopback, or on the node's own address, would serve no client.
var latePorts = []port{{"udp", 53}, {"tcp", 53}, {"udp", 123}, {"tcp", 853}, {"udp", 853}}

// BindsLate reports whether the socket's process has one at a port of DNS or NTP.
func (l Listener) BindsLate() bool {
	return slices.ContainsFunc(latePorts, func(p port) bool {
		if p.number == l.Address.Port() {
			return true
		}
		all, _ := sockets.Listeners(p.network, p.number) // then none is known
		return slices.ContainsFunc(all, sockets.Listener(l).SharesProcess)
	})
}

// standby is what a socket check remembers of a service with one active node.
type standby struct {
	mu      sync.Mutex
	address netip.Addr
	lacked  bool      // the node lacked the address at the last look
	gained  time.Time // the first look at which it had the address again
	// unrelated has the inodes of sockets that are known to be no sign of a server for the address. Without them, a
	// node whose server has failed would pass as soon as it stands by, and could get the role again and again.
	unrelated []uint32
	// late has the results of BindsLate for the present sockets, by inode. It reads the files of all processes.
	late map[uint32]bool
}

// acceptingSockets selects the sockets that get the clients of an address, or that show a server which waits for it.
// has reports whether this node has the address.
func (s *standby) acceptingSockets(all []Listener, p port, address netip.Addr, has bool) ([]Listener, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow(address, has)
	taking, err := acceptingSockets(slices.Clone(all), p, address)
	if err == nil {
		// Another unit may have the port at another address, as the backend of a proxy does.
		s.unrelated = inodes(slices.DeleteFunc(all, func(l Listener) bool { return l.Cgroup == taking[0].Cgroup }))
		return taking, nil
	}
	s.findLate(all)
	others := slices.DeleteFunc(all, func(l Listener) bool { return !l.mayWaitFor(address, s.late[l.Inode]) })
	if len(others) == 0 {
		return nil, err
	}
	waiting := slices.DeleteFunc(slices.Clone(others), func(l Listener) bool { return slices.Contains(s.unrelated, l.Inode) })
	switch {
	case len(waiting) == 0:
	case !has:
		return waiting, nil
	case time.Since(s.gained) < bindLimit:
		return nil, errUnsure
	}
	s.unrelated = inodes(others)
	return nil, fmt.Errorf("%w on %s at %s, only at %s: make the server listen there, and restart it", errNoListener, p, address, others[0].Address.Addr())
}

// findLate judges each socket once, unless the answer is no: a server that starts may open its port 53 last. The caller holds
// the lock.
func (s *standby) findLate(all []Listener) {
	before := s.late
	s.late = map[uint32]bool{}
	for _, l := range all {
		s.late[l.Inode] = before[l.Inode] || l.BindsLate()
	}
}

// follow notes whether the node has the address. The caller holds the lock.
func (s *standby) follow(address netip.Addr, has bool) {
	if address != s.address {
		s.address = address
		s.unrelated = nil
	}
	if has && s.lacked {
		s.gained = time.Now()
	}
	s.lacked = !has
}

// mayWaitFor reports whether a socket that does not take an address may be of a server that will.
func (l Listener) mayWaitFor(address netip.Addr, bindsLate bool) bool {
	own := l.Address.Addr()
	switch {
	case own.IsUnspecified(): // one that is bound to an interface takes the address when that has it
		return own.Is4() == address.Is4() || l.DualStack
	case own.IsLoopback(): // systemd-resolved has 127.0.0.53
		return bindsLate && (own.Is6() || own == loopbackFor(own))
	}
	return bindsLate
}

func inodes(all []Listener) (numbers []uint32) {
	for _, l := range all {
		numbers = append(numbers, l.Inode)
	}
	return numbers
}
