package frames

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// A kernel with a lease replies to ARP and neighbour discovery for the virtual IPs, even while its agent does not run.
// So a node can probe its silent peer for a lease (S15). For a unicast address the kernel also sends a test frame back,
// which no switch does in its place (S20).

// leaseProbe is the socket that probes one address, and hears the replies.
type leaseProbe struct {
	prober
	tap   *rawsock.Tap
	stop  context.CancelFunc
	last  time.Time                    // when the last probe left
	now   atomic.Pointer[spec.Address] // with the peers of the last probe
	cache cacheProbe                   // the lock of the beacons guards it
}

// leaseProbeIdle is how long the socket stays open after the last probe.
const leaseProbeIdle = 2 * time.Second

// AskKernel sends a lease probe for each address. KernelAnswered reports whether a peer's kernel has replied.
func (t *Tester) AskKernel(about []spec.Address) error {
	var failed []error
	for _, a := range about {
		q, err := t.beacons.leaseProbe(a)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		failed = append(failed, t.ask(q, a))
	}
	return errors.Join(failed...)
}

// askDirectly sends each peer of a unicast address the frame that its kernel returns. It reports whether the ARP or NDP
// probe is to be marked.
func (b *beacons) askDirectly(q *leaseProbe, a spec.Address) (marked bool) {
	relay := a.Relay()
	if len(relay.Peers) == 0 {
		return false
	}
	marked = b.looksForCache(q, true)
	_ = b.send(network{a.Interface, a.Addr.Is6()}, a, spec.LeaseQuestion, nil) // then no beacon leaves either, and no silence counts
	return marked
}

// hearReturned takes in a frame that may be a lease probe that a peer's kernel has sent back.
func (b *beacons) hearReturned(frame []byte) {
	if _, ok := parseMessage(frame, spec.LeaseQuestion); !ok {
		return
	}
	from := senderOf(frame)
	ttl := frame[14+8]
	if from.at.Is6() {
		ttl = frame[14+7]
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.asked[from.at]
	if q == nil || ttl != spec.CopiedTTL {
		return
	}
	if now := q.now.Load(); now != nil && now.Relay().IsNode(from.mac[:]) {
		q.cache.returned = true
		b.answer = true
		b.signal()
	}
}

// ask sends the probe. The reply to an IPv6 probe goes to all hosts, and only the entry may give them its MAC (rule
// U7). So for a unicast address, the node asks from an address of its own, as it does behind a port filter.
func (t *Tester) ask(q *leaseProbe, a spec.Address) error {
	q.now.Store(&a)
	p := q.prober
	relay := a.Relay()
	port := t.taps.ports.of(a)
	if !relay.Unicast {
		if port.dropsProbes && t.beacons.heardPeer(a.Addr) {
			p.marked = true
			return p.request(port.own)
		}
		return p.probe()
	}
	ifi := *p.ifi
	ifi.HardwareAddr, p.ifi = relay.Self[:], &ifi
	if a.Single() {
		p.marked = t.beacons.looksForCache(q, port.dropsProbes) // more switches reply to a request than a probe
	} else {
		p.marked = t.beacons.askDirectly(q, a)
	}
	switch {
	case a.Addr.Is6():
		return p.solicitAll(p.source(t.taps.ns))
	case port.dropsProbes:
		return p.request(port.own)
	}
	return p.probe()
}

// looksForCache reports whether the next probe is to be marked.
func (b *beacons) looksForCache(q *leaseProbe, wanted bool) (marked bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !wanted {
		q.cache = cacheProbe{}
	}
	return q.cache.ask(time.Now())
}

// leaseProbe returns the socket for an address.
func (b *beacons) leaseProbe(a spec.Address) (*leaseProbe, error) {
	b.mu.Lock()
	q := b.asked[a.Addr]
	b.mu.Unlock()
	if q != nil {
		q.last = time.Now()
		return q, nil
	}
	q = &leaseProbe{Address: a, last: time.Now()}
	var err error
	q.tap, err = rawsock.OpenTap(b.ns, a.Interface, protocolAbout(a.Addr), false, claimFilter(a.Addr), func(frame []byte) { b.hearKernel(q, frame) })
	if err != nil {
		return nil, err
	}
	q.conn, q.ifi = q.tap.Conn, q.tap.Interface
	ctx, stop := context.WithCancel(context.Background())
	q.stop = stop
	b.mu.Lock()
	b.asked[a.Addr] = q
	b.mu.Unlock()
	go func() {
		q.tap.Run(ctx)
		b.mu.Lock()
		delete(b.asked, a.Addr)
		b.mu.Unlock()
		q.conn.Close()
	}()
	return q, nil
}

// hearKernel takes in a frame about the address. A MAC other than the cluster's belongs to a conflicting host. A reply
// with this node's own MAC comes from the cache of a switch.
func (b *beacons) hearKernel(q *leaseProbe, data []byte) {
	now := q.now.Load()
	if now == nil {
		return
	}
	p := prober{Address: *now}
	self := now.Relay().Self
	if mac := p.claim(data); !p.ours(mac) || bytes.Equal(mac, self[:]) {
		return
	}
	// A switch may flood the reply to a client, and with a grace that needs no lease (rule G2).
	if to := data[:len(self)]; to[0]&1 == 0 && !bytes.Equal(to, self[:]) && !bytes.Equal(to, q.ifi.HardwareAddr) {
		return
	}
	if !now.Relay().Unicast && !b.needsLease(*now, data) {
		return
	}
	b.mu.Lock()
	b.answer = q.cache.hear() || b.answer
	b.mu.Unlock()
	b.signal()
}

// needsLease reports whether only a kernel with a lease sends this reply with the cluster MAC. With a grace, a kernel
// without a lease may reply to the conflict watch as it does to a client.
func (b *beacons) needsLease(a spec.Address, frame []byte) bool {
	toAll := frame[0]&1 != 0
	if toAll || a.Addr.Is6() {
		return toAll
	}
	_, isPeer := b.factsOf(spec.NodeMAC(frame[6:]), a.Addr)
	return answersProbe(frame) || isPeer
}

// KernelAnswered reports whether another node's kernel has replied since the last call.
func (t *Tester) KernelAnswered() bool {
	b := &t.beacons
	b.mu.Lock()
	asked := make([]*leaseProbe, 0, len(b.asked))
	for _, q := range b.asked {
		asked = append(asked, q)
	}
	b.mu.Unlock()
	if len(asked) > 0 {
		t.taps.drain()
	}
	for _, q := range asked {
		q.tap.Drain()
		if time.Since(q.last) > leaseProbeIdle {
			q.stop()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	answered := b.answer
	b.answer = false
	return answered
}
