package health

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// Some servers lock out a host that often connects without a login: MySQL and MariaDB after max_connect_errors, and
// sshd by fail2ban. They exempt loopback. So a check of such a server comes from there, whichever address of this
// machine it probes.

// RisksLockout reports whether a check connects to such a server. A tcp check shows that only by its port.
func (s Spec) RisksLockout() bool {
	for name, p := range protocols() {
		greets := s.Kind == kindBanner && s.Target == name
		connects := s.Kind == kindTCP && portOfAddress(s.Target) == p.port
		if greets || connects {
			return p.locksOut
		}
	}
	return false
}

// loopbackLimit is how long a handshake within this machine may take.
const loopbackLimit = 100 * time.Millisecond

// A connector opens a connection that ends with the context.
type connector func(ctx context.Context, address string) (net.Conn, error)

// connecting makes the probe of a check that connects to an address.
func (b *builder) connecting(address string, probeBy func(connector) probe) probe {
	at, err := netip.ParseAddrPort(address)
	if err != nil || at.Addr().IsLoopback() || !b.spec.RisksLockout() {
		return probeBy(dial)
	}
	isOwn := func() bool { return ownAddresses()[at.Addr()] }
	return loopbackFirst(isOwn, probeBy(dialFromLoopback), probeBy(dial))
}

// loopbackFirst lets the usual source decide if loopback fails: no packet from there gets through DNAT, and the server
// may refuse it.
func loopbackFirst(isOwn func() bool, fromLoopback, usual probe) probe {
	return func(ctx context.Context) error {
		if !isOwn() {
			return usual(ctx)
		}
		err := fromLoopback(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		return usual(ctx)
	}
}

// dialFromLoopback is dial for an IP address of this machine. It leaves time for a second connection.
func dialFromLoopback(ctx context.Context, address string) (net.Conn, error) {
	d := dialer()
	d.LocalAddr = &net.TCPAddr{IP: loopbackFor(netip.MustParseAddrPort(address).Addr()).AsSlice()}
	d.Timeout = loopbackLimit
	if deadline, ok := ctx.Deadline(); ok {
		d.Timeout = min(d.Timeout, time.Until(deadline)/2)
	}
	return dialBy(ctx, d, "tcp", address)
}

func loopbackFor(family netip.Addr) netip.Addr {
	if family.Is6() {
		return netip.IPv6Loopback()
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}
