package health

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"earshot/internal/container"
	"earshot/internal/sockets"
)

// queuePause is the time between two looks at a queue that is not empty.
const queuePause = 20 * time.Millisecond

// A port is what a socket check looks at.
type port struct {
	network string // "tcp" or "udp"
	number  uint16
}

func (p port) String() string { return fmt.Sprintf("%s/%d", p.network, p.number) }

func (b *builder) socket() probe {
	network, number, _ := strings.Cut(strings.ToLower(b.spec.Target), "/")
	if number == "tcp" || number == "udp" { // 514/udp
		network, number = number, network
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 || network != "tcp" && network != "udp" {
		b.refuse(string(kindSocket), "%q is not a port (write it as in tcp/80 or udp/514)", b.spec.Target)
	}
	c := b.check
	c.port = port{network, uint16(n)}
	return func(ctx context.Context) error {
		err := socketProbe(c.port, func() ([]Listener, error) { return c.serving(ctx) })(ctx)
		if late(err) {
			c.behind.Doubt() // new clients may go to another container
		}
		return err
	}
}

var errNoListener = errors.New("no server listens")

var errCutOff = errors.New("this node's firewall keeps the proxy")

// errUnsure is neither a success nor a failure. It lasts for a few seconds at most.
var errUnsure = errors.New("its server may still be starting")

// look lists this machine's sockets on the port of a socket check, and says where a port of the service leads.
func (c *check) look(ctx context.Context) (own []sockets.Listener, behind container.View, err error) {
	own, err = sockets.Listeners(c.port.network, c.port.number)
	at := netip.AddrPortFrom(c.served().addressAt(c.port), c.port.number)
	if err == nil && at.IsValid() {
		behind = c.behind.Look(ctx, container.Port{Network: c.port.network, At: at, Own: own})
	}
	return own, behind, err
}

// serving lists the sockets that get a service's clients, as far as they can be seen. It is an error if there is no
// server.
func (c *check) serving(ctx context.Context) ([]Listener, error) {
	own, behind, err := c.look(ctx)
	c.blind.Store(behind.Blind)
	switch {
	case err != nil:
		return nil, err
	case behind.Unsure:
		return nil, errUnsure
	case behind.CutOff:
		return nil, fmt.Errorf("%w of %s from its container: allow outgoing packets to %s", errCutOff, c.port, behind.At)
	case behind.Barred:
		return nil, fmt.Errorf("%w on %s, which leads to %s; if one works behind NAT there, let this node's firewall pass packets to it", errNoListener, c.port, behind.At)
	case behind.Sight == container.Direct:
		return c.direct(asListeners(own))
	case behind.Sight != container.Gone:
		return asListeners(behind.Listeners), nil
	case behind.At.IsValid():
		return nil, fmt.Errorf("%w on %s, which leads to %s", errNoListener, c.port, behind.At)
	}
	return nil, fmt.Errorf("%w on %s, which leads to port %d of a container", errNoListener, c.port, behind.At.Port())
}

// direct selects among this machine's sockets the ones that get the service's clients.
func (c *check) direct(own []Listener) ([]Listener, error) {
	s := c.served()
	address := s.addressAt(c.port)
	if s.OneActive && address.IsValid() {
		return c.standby.acceptingSockets(own, c.port, address, ownAddresses()[address])
	}
	return acceptingSockets(own, c.port, address)
}

// acceptingSockets selects the sockets that take packets to an address. Without an address, it selects all but the
// sockets on loopback, which may be another program's: systemd-resolved has port 53 there.
func acceptingSockets(all []Listener, p port, address netip.Addr) ([]Listener, error) {
	all = slices.DeleteFunc(all, func(l Listener) bool { return l.Address.Addr().IsLoopback() })
	if len(all) == 0 {
		return nil, fmt.Errorf("%w on %s", errNoListener, p)
	}
	if !address.IsValid() {
		return all, nil
	}
	other := all[0].Address.Addr()
	// The kernel prefers a socket of the very address to a wildcard.
	exact := slices.ContainsFunc(all, func(l Listener) bool { return l.Address.Addr() == address })
	all = slices.DeleteFunc(all, func(l Listener) bool { return !l.Takes(address) || exact && l.Address.Addr() != address })
	if len(all) == 0 {
		return nil, fmt.Errorf("%w on %s at %s, only at %s", errNoListener, p, address, other)
	}
	return all, nil
}

// A stalledQueue is a queue from which the server took nothing during an attempt. The server hangs, or all its
// workers are busy.
type stalledQueue struct {
	port port
	// partial: the server has other sockets on the port, which do move.
	partial bool
}

func (s stalledQueue) Error() string {
	return fmt.Sprintf("the server on %s hangs: clients wait in its queue", s.port)
}

// socketProbe checks that a server listens on a port and takes what clients send. It sends the
// server nothing, so it works for every protocol and the server logs nothing. A hung server shows as soon as
// one client waits: the queue of its socket does not shrink before the timeout.
func socketProbe(p port, list func() ([]Listener, error)) probe {
	return func(ctx context.Context) error {
		var stuck map[uint32]uint32
		for {
			all, err := list()
			if err != nil {
				return err
			}
			stuck = stillStuck(stuck, all)
			if len(stuck) == 0 {
				return nil
			}
			select {
			case <-ctx.Done():
				return stalledQueue{port: p, partial: len(stuck) < len(all)}
			case <-time.After(queuePause):
			}
		}
	}
}

// stillStuck returns the lengths of the queues, by inode, that have been neither empty nor shorter so far.
// stuck is nil at the first look.
func stillStuck(stuck map[uint32]uint32, now []Listener) map[uint32]uint32 {
	still := map[uint32]uint32{}
	for _, l := range now {
		if before, was := stuck[l.Inode]; l.Queued > 0 && (stuck == nil || was && l.Queued >= before) {
			still[l.Inode] = l.Queued
		}
	}
	return still
}
