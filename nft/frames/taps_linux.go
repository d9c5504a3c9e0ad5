package frames

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// Taps are this node's listening sockets. A socket for IP frames costs time for every frame that the rules let in. So
// such a tap is idle while the rules log what the agent wants to hear, and ReadLog reads the log instead.
type Taps struct {
	ports portTests
	ns    *conn.Namespace
	// changed has ReadLog adjust the taps. To change what a socket hears takes the kernel 10 ms or more, for
	// which nobody else should wait.
	changed chan struct{}
	nodes   atomic.Int64 // in the cluster

	sightings inbox[spec.Sighting]
	questions inbox[spec.Question]
	passed    lastFlows // of test datagrams, behind the firewall

	mu     sync.Mutex // guards what follows
	open   map[*rawsock.Tap]scope
	logged map[string]bool // interfaces whose rules log
	log    *rawsock.Reader // nil while nobody reads it
}

// NewTaps returns the taps of a namespace.
func NewTaps(ns *conn.Namespace) *Taps {
	return &Taps{ns: ns, changed: make(chan struct{}, 1), open: map[*rawsock.Tap]scope{}}
}

// A scope says what a tap is for.
type scope int

const (
	forNetwork scope = iota // the beacons and test frames of an interface
	forAddress              // the ARP or neighbour discovery of one virtual IP
)

// listen opens a tap. Frames of the log may come to take at the same time as others.
func (t *Taps) listen(ifname string, protocol int, use scope, filter []bpf.Instruction, take func(frame []byte)) (*rawsock.Tap, error) {
	one, err := rawsock.OpenTap(t.ns, ifname, protocol, t.coveredByLog(ifname, protocol), filter, take)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	t.open[one] = use
	t.mu.Unlock()
	t.change()
	return one, nil
}

func (t *Taps) close(one *rawsock.Tap) {
	t.mu.Lock()
	delete(t.open, one)
	t.mu.Unlock()
	one.Conn.Close()
}

// coveredByLog reports whether the log has all frames that a tap would hear. Rules do not log ARP.
func (t *Taps) coveredByLog(ifname string, protocol int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.log != nil && t.logged[ifname] && protocol != unix.ETH_P_ARP
}

// Logged says on which interfaces the rules log.
func (t *Taps) Logged(interfaces map[string]bool) {
	t.mu.Lock()
	t.logged = interfaces
	t.mu.Unlock()
	t.change()
}

func (t *Taps) readBy(log *rawsock.Reader) {
	t.mu.Lock()
	t.log = log
	t.mu.Unlock()
	t.change()
}

func (t *Taps) change() {
	select {
	case t.changed <- struct{}{}:
	default: // one is waiting already
	}
}

// ReadLog reads the log until ctx ends. While another program has it, the taps hear by themselves.
func (t *Taps) ReadLog(ctx context.Context) {
	c, err := t.ns.DialNetfilter(rawsock.LogBuffer)
	if err != nil {
		return
	}
	defer c.Close() // only here: to close it can delay a lease
	c.TolerateLoss()
	var adjusting sync.WaitGroup
	defer t.adjust()
	defer t.readBy(nil)
	defer adjusting.Wait()
	adjusting.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-t.changed:
				t.adjust()
			}
		}
	})
	log := rawsock.NewLog(c, t.give, t.hearSample)
	bound := false
	repeatUntilDone(ctx, func() {
		bound = bound || rawsock.BindLog(c) == nil
		if bound {
			t.readBy(log)
			log.Run(ctx)
		}
	})
}

func (t *Taps) adjust() {
	for _, one := range t.all() {
		one.Rest(t.coveredByLog(one.Interface.Name, one.Protocol))
	}
}

// give gives a frame of the log to the taps that would have heard it.
func (t *Taps) give(index int, frame []byte) {
	protocol := int(binary.BigEndian.Uint16(frame[12:]))
	for _, one := range t.all() {
		if one.Interface.Index == index && one.Protocol == protocol {
			one.Deliver(frame)
		}
	}
}

func (t *Taps) all() []*rawsock.Tap {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.open))
}

// drain reads all beacons and test frames that have come. It is called often, so it leaves out the taps of the virtual IPs.
func (t *Taps) drain() {
	var taps []*rawsock.Tap
	t.mu.Lock()
	log := t.log
	for one, use := range t.open {
		if use == forNetwork {
			taps = append(taps, one)
		}
	}
	t.mu.Unlock()
	if log != nil {
		log.Drain()
	}
	for _, one := range taps {
		one.Drain()
	}
}

// listenAgain is the time after which listening starts again if the interface went away.
const listenAgain = time.Second

// repeatUntilDone calls listen until ctx is done.
func repeatUntilDone(ctx context.Context, listen func()) {
	for {
		listen()
		select {
		case <-ctx.Done():
			return
		case <-time.After(listenAgain):
		}
	}
}
