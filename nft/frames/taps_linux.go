package frames

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Taps hear the networks of this node. A socket for IP frames costs time for every frame that the rules let
// in. So such a tap rests while the rules log what the agent wants to hear, and ReadLog reads the log.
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
	open   map[*tap]bool
	logged map[string]bool // interfaces whose rules log
	log    *reader         // nil while nobody reads it
}

// NewTaps returns the taps of a namespace.
func NewTaps(ns *conn.Namespace) *Taps {
	return &Taps{ns: ns, changed: make(chan struct{}, 1), open: map[*tap]bool{}}
}

// listen opens a tap. Frames of the log may come to take at the same time as others.
func (t *Taps) listen(ifname string, protocol int, filter []bpf.Instruction, take func(frame []byte)) (*tap, error) {
	one, err := openTap(t.ns, ifname, protocol, t.spares(ifname, protocol), filter, take)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	t.open[one] = true
	t.mu.Unlock()
	t.change()
	return one, nil
}

func (t *Taps) close(one *tap) {
	t.mu.Lock()
	delete(t.open, one)
	t.mu.Unlock()
	one.conn.Close()
}

// spares reports whether the log spares a tap its work. Rules do not log ARP.
func (t *Taps) spares(ifname string, protocol int) bool {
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

func (t *Taps) readBy(log *reader) {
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
	c, err := t.ns.DialNetfilter(logBuffer)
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
	log, bound := newLog(c, t.give, t.hearSample), false
	again(ctx, func() {
		bound = bound || bindLog(c) == nil
		if bound {
			t.readBy(log)
			log.run(ctx)
		}
	})
}

func (t *Taps) adjust() {
	for _, one := range t.all() {
		one.rest(t.spares(one.ifi.Name, one.protocol))
	}
}

// give gives a frame of the log to the taps that would have heard it.
func (t *Taps) give(index int, frame []byte) {
	protocol := int(binary.BigEndian.Uint16(frame[12:]))
	for _, one := range t.all() {
		if one.ifi.Index == index && one.protocol == protocol {
			one.take(frame)
		}
	}
}

func (t *Taps) all() []*tap {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.open))
}

// drain reads all that has come.
func (t *Taps) drain() {
	t.mu.Lock()
	log := t.log
	t.mu.Unlock()
	if log != nil {
		log.drain()
	}
	for _, one := range t.all() {
		one.drain()
	}
}
