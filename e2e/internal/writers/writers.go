// Package writers finds out whether two nodes serve a virtual IP at the same time.
//
// Each node runs a server that answers with its name. Clients keep a connection to it, and never give up an old one.
// One client finds the address as usual. The others each send to one node's MAC, so they reach a node that
// serves although it should not.
package writers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"earshot/e2e/lab"
)

const (
	// every is the time between two requests. After patience without an answer, a client opens another connection.
	every, patience = 10 * time.Millisecond, 40 * time.Millisecond
	// dialTime is short, because TCP would repeat a SYN only after a second.
	dialTime = 20 * time.Millisecond
)

// A Watch runs servers and clients.
type Watch struct {
	target  netip.AddrPort
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	answers Answers
	resets  []Reset
}

// Start starts a server on each node. The lab's first client is the usual one, and the next ones stick to a node each.
func Start(l *lab.Lab, target netip.AddrPort) (*Watch, error) {
	w := &Watch{target: target}
	w.ctx, w.stop = context.WithCancel(context.Background())
	var err error
	for i, n := range l.Nodes {
		err = errors.Join(err, w.serve(n))
		if i+1 < len(l.Clients) {
			err = errors.Join(err, Stick(l.Clients[i+1], target.Addr(), n.Port.MAC))
			w.Ask(l.Clients[i+1].Namespace, false)
		}
	}
	if w.Ask(l.Clients[0].Namespace, true); err != nil {
		w.Stop()
		return nil, err
	}
	return w, nil
}

// Stick has a client send to a MAC, whatever it hears.
func Stick(c *lab.Client, to netip.Addr, mac net.HardwareAddr) error {
	return c.Do(func() error {
		link, err := netlink.LinkByName(c.Port.Device)
		if err != nil {
			return err
		}
		return netlink.NeighSet(&netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT, IP: to.AsSlice(), HardwareAddr: mac})
	})
}

func (w *Watch) serve(n *lab.Node) error {
	network := "tcp4"
	if w.target.Addr().Is6() {
		network = "tcp6"
	}
	ln, err := n.Listen(network, fmt.Sprint(":", w.target.Port()))
	if err != nil {
		return err
	}
	context.AfterFunc(w.ctx, func() { ln.Close() })
	w.running.Go(func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			w.running.Go(func() {
				defer context.AfterFunc(w.ctx, func() { c.Close() })()
				defer c.Close()
				for lines := bufio.NewScanner(c); lines.Scan(); {
					fmt.Fprintln(c, n.Name)
				}
			})
		}
	})
	return nil
}

// Ask adds a client on a host. The waits of a usual one count.
func (w *Watch) Ask(host *lab.Namespace, usual bool) {
	w.running.Go(func() {
		var answered, newest atomic.Int64
		for lab.Wait(w.ctx, every) == nil {
			if time.Since(time.Unix(0, answered.Load())) < patience {
				continue
			}
			ctx, cancel := context.WithTimeout(w.ctx, dialTime)
			c, err := host.Dial(ctx, "tcp", w.target.String())
			if cancel(); err != nil {
				continue
			}
			a, number := Answer{Client: host.Name, Usual: usual, Opened: time.Now()}, newest.Add(1)
			answered.Store(a.Opened.UnixNano())
			w.running.Go(func() { w.talk(c, a, &answered, func() bool { return newest.Load() != number }) })
		}
	})
}

// talk uses a connection until it fails. One that was replaced gets a few more requests.
func (w *Watch) talk(c net.Conn, a Answer, answered *atomic.Int64, replaced func() bool) {
	defer context.AfterFunc(w.ctx, func() { c.Close() })()
	defer c.Close()
	lines := bufio.NewReader(c)
	for more := 3; more > 0; {
		last := a
		a.Sent = time.Now()
		_, _ = io.WriteString(c, "write\n") // the read fails, too
		line, err := lines.ReadString('\n')
		a.Received, a.Node = time.Now(), strings.TrimSpace(line)
		w.mu.Lock()
		if err == nil {
			w.answers = append(w.answers, a)
		} else if w.ctx.Err() == nil {
			w.resets = append(w.resets, Reset{Last: last, Sent: a.Sent, Failed: a.Received})
		}
		w.mu.Unlock()
		if err != nil || lab.Wait(w.ctx, every) != nil {
			return
		}
		if answered.Store(a.Received.UnixNano()); replaced() {
			more--
		}
	}
}

// Answers returns those so far.
func (w *Watch) Answers() Answers {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clip(w.answers)
}

// AllResets returns the connections that have failed.
func (w *Watch) AllResets() []Reset {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clip(w.resets)
}

// Resets is how many connections have failed.
func (w *Watch) Resets() int { return len(w.AllResets()) }

// ResetsSince is how many requests have failed that were sent from a time on. It leaves out the connections of an
// earlier failover, which learn of their end only at a retransmission, seconds later.
func (w *Watch) ResetsSince(began time.Time) (n int) {
	for _, r := range w.AllResets() {
		if !r.Sent.Before(began) {
			n++
		}
	}
	return n
}

// Stop ends servers and clients, and returns all answers.
func (w *Watch) Stop() Answers {
	w.stop()
	w.running.Wait()
	return w.Answers()
}
