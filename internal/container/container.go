package container

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/internal/sockets"
)

// Sight says how much is known of the server behind a port.
type Sight int

const (
	// Direct: as far as is known, the port leads nowhere else. This machine's sockets count.
	Direct Sight = iota
	// Seen: the server's sockets are known.
	Seen
	// Hidden: the port leads to a server whose sockets cannot be seen.
	Hidden
	// Gone: the port leads to a place where nothing listens.
	Gone
)

// A View is the result of one look.
type View struct {
	Sight Sight
	// At is where the port leads. Behind pasta it has no address.
	At netip.AddrPort
	// Proxied: a program passes the clients on, so they may come from this machine's address.
	Proxied bool
	// Unsure: nothing shows that a server is there, and its container may still be starting. That lasts for up to
	// startLimit.
	Unsure bool
	// Barred: the server is Gone by its sockets alone, because this machine may send it nothing.
	Barred bool
	// CutOff: the server counts as Gone, because this machine's firewall keeps the proxy from it.
	CutOff bool
	// Blind: the server is neither seen nor heard, so it may be dead. Behind a proxy, the Sight may be Direct.
	Blind bool
	// Listeners and Process are set for a server that is Seen.
	Listeners []sockets.Listener
	Process   sockets.Process
}

// A Port is where clients arrive on this machine.
type Port struct {
	Network string // "tcp" or "udp"
	At      netip.AddrPort
	// Own are this machine's sockets on the port.
	Own []sockets.Listener
}

// holder names the machine's socket for the port, or is 0. An engine opens a new one for each container.
func (p Port) holder() (inode uint32) {
	for _, l := range p.Own {
		if l.Takes(p.At.Addr()) && (inode == 0 || l.Inode < inode) {
			inode = l.Inode
		}
	}
	return inode
}

func (p Port) boundTo(address netip.Addr) bool {
	return slices.ContainsFunc(p.Own, func(l sockets.Listener) bool { return l.Address.Addr() == address })
}

// An engine makes socket, rule and process one after another. So searches follow each other closely after a
// change, and the pause between them doubles.
const (
	firstPause   = 500 * time.Millisecond
	longestPause = 5 * time.Minute
	// seenPause is the longest for a container. It shows no sign when the port is pointed at another.
	seenPause = 5 * time.Second
)

// startLimit is the time in which an engine has made socket, rule and process, and a census has found them.
const startLimit = 2 * censusLasts

// A Finder remembers where one port leads. The zero value is ready.
type Finder struct {
	mu          sync.Mutex
	at          netip.AddrPort
	holder      uint32
	since       time.Time // when at and holder were first seen
	unsure      time.Time // since when every look has been unsure
	destination destination
	pause       time.Duration
	due         time.Time // of the next search
}

// Look says what is behind a port. Bad news never comes from memory: the container may have been made anew.
func (f *Finder) Look(ctx context.Context, p Port) View {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := f.look(ctx, p)
	if !v.Unsure {
		f.unsure = time.Time{}
	} else if f.unsure.IsZero() {
		f.unsure = time.Now()
	}
	v.Unsure = v.Unsure && time.Since(f.unsure) < startLimit
	if v.Unsure {
		f.resetBackoff()
	}
	return v
}

func (f *Finder) look(ctx context.Context, p Port) View {
	holder := p.holder()
	if f.at != p.At || f.holder != holder {
		f.at = p.At
		f.holder = holder
		f.since = time.Now()
		f.destination = destination{}
		f.resetBackoff()
	}
	if time.Now().Before(f.due) {
		v, good := f.destination.inspect(ctx, p.Network, holder != 0)
		if good {
			return v
		}
		f.resetBackoff()
	}
	f.destination = search(ctx, p, f.destination, f.since, f.pause > startLimit)
	v, _ := f.destination.inspect(ctx, p.Network, holder != 0)
	if v.Sight == Seen && v.At.IsValid() {
		f.pause = min(f.pause, seenPause)
	}
	f.due = time.Now().Add(f.pause)
	f.pause = min(2*f.pause, longestPause)
	return v
}

// Doubt makes the next look search again.
func (f *Finder) Doubt() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resetBackoff()
}

func (f *Finder) resetBackoff() { f.due, f.pause = time.Time{}, firstPause }
