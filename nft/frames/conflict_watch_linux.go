package frames

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"earshot/internal/grid"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
)

// probeEvery is the least time between two probes for an address. Most conflicts are found earlier, because
// the other host announces itself or asks for a neighbour.
const probeEvery = 15 * time.Second

// A ConflictWatcher finds other hosts that claim a virtual IP: address conflict detection as in
// RFC 5227. It never gives the address up: the admin has to decide.
type ConflictWatcher struct {
	taps      *Taps
	addresses Addresses
	log       *slog.Logger

	// Probes for different addresses are spaced. A probe that is to confirm a host does not wait for the routine
	// probes.
	routine, confirming pacer

	mu   sync.Mutex // guards seen
	seen observations
}

// Addresses are the virtual IPs of this node.
type Addresses interface {
	// Wanted returns the addresses that the node should have now.
	Wanted() []spec.Address
}

// NewConflictWatcher returns a watcher for some addresses.
func NewConflictWatcher(taps *Taps, addresses Addresses, log *slog.Logger) *ConflictWatcher {
	return &ConflictWatcher{taps: taps, addresses: addresses, log: log, seen: observations{}}
}

// Conflicts lists the hosts that claim a virtual IP, by address.
func (w *ConflictWatcher) Conflicts() []spec.Conflict {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen.conflicts()
}

// Run watches the addresses until ctx is done.
func (w *ConflictWatcher) Run(ctx context.Context) {
	var listeners sync.WaitGroup
	defer listeners.Wait()
	stops := map[watchKey]context.CancelFunc{}
	for {
		watched := map[watchKey]bool{}
		for _, a := range w.addresses.Wanted() {
			at := watchKeyOf(a)
			watched[at] = true
			if stops[at] == nil {
				listenCtx, stop := context.WithCancel(ctx)
				stops[at] = stop
				listeners.Go(func() {
					repeatUntilDone(listenCtx, func() { _ = supervisor.Do("conflict watch", func() { w.listen(listenCtx, a) }) })
				})
			}
		}
		for at, stop := range stops {
			if !watched[at] {
				stop()
				delete(stops, at)
			}
		}
		_ = supervisor.Do("conflict watch", func() { w.forget(watched) })
		select {
		case <-ctx.Done():
			return
		case <-time.After(grid.Near(listenAgain)):
		}
	}
}

func (w *ConflictWatcher) forget(watched map[watchKey]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.seen.forget(watched, time.Now(), max(probeEvery, time.Duration(len(watched))*w.gap())) {
		w.log.Info("the address conflict for "+c.Address.String()+" has ended", "address", c.Address.String(), "interface", c.Interface, "mac", c.MAC.String())
	}
}

// listen hears other hosts that claim the address, and probes for them from time to time. It
// returns when ctx is done or the interface is away.
func (w *ConflictWatcher) listen(ctx context.Context, a spec.Address) {
	heard, byGateway := make(chan struct{}, 1), make(chan struct{}, 1)
	p := prober{Address: a, marked: true}
	tap, err := w.taps.listen(a.Interface, protocolAbout(a.Addr), forAddress, aboutFilter(a.Addr), func(frame []byte) {
		if q, asks := parseQuestion(a.Addr, frame); asks && !w.isNode(a, q.MAC[:]) { // a node may be probing its peer's lease
			w.taps.questions.put(q)
		}
		switch mac := (prober{Address: a}).otherMAC(frame); {
		case mac == nil, w.isNode(a, mac):
		case w.mayBeProxy(a, mac):
			wake(byGateway)
		default:
			w.note(a, mac)
			wake(heard)
		}
	})
	if err != nil {
		return
	}
	defer w.taps.close(tap)
	p.conn, p.ifi = tap.Conn, tap.Interface
	ctx, stop := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	reading.Go(func() { tap.Run(ctx); stop() })
	reading.Go(func() {
		_ = supervisor.Do("conflict watch", func() { w.judgeGateway(ctx, a, byGateway, heard) })
	})
	for probed := (time.Time{}); w.awaitProbe(ctx, a, probed, heard); probed = time.Now() {
		err = w.probe(p)
		if err != nil {
			return
		}
	}
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// judgeGateway notes the claims of a gateway that holds the address. It tests at most two a second.
func (w *ConflictWatcher) judgeGateway(ctx context.Context, a spec.Address, claims <-chan struct{}, heard chan<- struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-claims:
		}
		port := w.taps.ports.of(a)
		holds, _ := port.gatewayHolds(w.taps.ns, a) // in doubt it is a proxy, and `earshot check` names the doubt
		if holds {
			w.note(a, port.gateway)
			wake(heard)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(confirmAfter / 2):
		}
	}
}

// probe asks in the way that passes this node's switch port.
func (w *ConflictWatcher) probe(p prober) error {
	ns := w.taps.ns
	if p.Addr.Is6() {
		return p.solicitAll(p.source(ns))
	}
	w.taps.ports.refresh(ns, p.ifi)
	if port := w.taps.ports.of(p.Address); port.dropsProbes {
		return p.request(port.own)
	}
	return p.probe()
}

func (w *ConflictWatcher) mayBeProxy(a spec.Address, mac net.HardwareAddr) bool {
	port := w.taps.ports.of(a)
	return port.dropsProbes && port.mayBeProxy(a.Addr, mac)
}

// isNode looks at the current nodes, because they change while a listener runs.
func (w *ConflictWatcher) isNode(a spec.Address, mac net.HardwareAddr) bool {
	return slices.ContainsFunc(w.addresses.Wanted(), func(now spec.Address) bool { return now.Addr == a.Addr && now.Relay().IsNode(mac) })
}

// awaitProbe waits until the next probe for an address may leave. It reports whether ctx goes on.
func (w *ConflictWatcher) awaitProbe(ctx context.Context, a spec.Address, probed time.Time, heard <-chan struct{}) bool {
	var reserved *pacer // the pacer that has given out at
	var at time.Time
	for {
		interval := w.probeInterval(a)
		pace := &w.routine
		if interval == confirmAfter {
			pace = &w.confirming
		}
		now := time.Now()
		switch due := probed.Add(interval); {
		case now.Before(due):
			at, reserved = due, nil
		case reserved != pace:
			at, reserved = pace.reserve(now, w.gap()), pace
		}
		if reserved != nil && !now.Before(at) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-heard: // the probe may be due earlier
		case <-time.After(time.Until(at)):
		}
	}
}

// gap is the time between two probes of this node. Every other node replies to each, so the whole
// cluster sends two a second at most.
func (w *ConflictWatcher) gap() time.Duration {
	return max(time.Second, time.Duration(w.taps.nodes.Load())*time.Second/2)
}

func (w *ConflictWatcher) note(a spec.Address, mac net.HardwareAddr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	confirmed := w.seen.note(watchKeyOf(a), mac, time.Now())
	if confirmed {
		w.log.Warn("address conflict: another host has a virtual IP; remove it there, or choose another",
			"address", a.Addr.String(), "interface", a.Interface, "mac", mac.String())
	}
}

// probeInterval is short while a host that was heard once has to be confirmed.
func (w *ConflictWatcher) probeInterval(a spec.Address) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.unconfirmed(watchKeyOf(a)) {
		return confirmAfter
	}
	return probeEvery
}
