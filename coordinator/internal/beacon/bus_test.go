package beacon

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A wire delivers each frame once, to the Bus that reads it first.
type wire struct {
	direct, relayed [][]byte
	err             error
}

func (w *wire) SendBeacon(_ []spec.Address, m []byte) error {
	return w.SendFullBeacon(spec.Address{}, m)
}

func (w *wire) SendFullBeacon(_ spec.Address, m []byte) error {
	w.direct = append(w.direct, m)
	return w.err
}

func (w *wire) SendRelayTest(to spec.Address, m []byte) error { return w.SendShortRelayTest(to, m) }

func (w *wire) SendShortRelayTest(_ spec.Address, m []byte) error {
	w.relayed = append(w.relayed, m)
	return w.err
}

func (w *wire) Beacons() [][]byte    { return drain(&w.direct) }
func (w *wire) RelayTests() [][]byte { return drain(&w.relayed) }

func drain[T any](queue *[]T) []T {
	all := *queue
	*queue = nil
	return all
}

// A link has a sender and a receiver, and records the calls of their handlers.
type link struct {
	wire
	from, to *Bus
	path     Path
	calls    []string
}

var (
	vip  = spec.Address{Addr: netip.MustParseAddr("192.0.2.1")}
	vips = []spec.Address{vip}
)

func newLink() *link {
	l := &link{from: busOf("a", 1), to: busOf("b", 1)}
	record := func(format string, args ...any) { l.calls = append(l.calls, fmt.Sprintf(format, args...)) }
	l.from.cfg.Network, l.to.cfg.Network = l, l
	l.from.cfg.Path = func(netip.Addr) Path { return l.path }
	l.from.cfg.OnSent = func(_ netip.Addr, _ time.Time, left bool) { record("left %t", left) }
	l.to.cfg.OnStanding = func(string, []byte) { record("standing") }
	l.to.cfg.OnPromises = func(string, []byte) { record("promises") }
	l.to.cfg.OnHeard = func(b Beacon, kind Kind) {
		record("%s %t %v", []string{"direct", "relay", "short"}[kind], b.Route, b.Size)
	}
	return l
}

func TestWhichHandlersABeaconReachesV1(t *testing.T) {
	const plain = " false {false false 0}"
	for name, c := range map[string]struct {
		send func(*link) error
		want []string
		err  error
	}{
		"a test": {send: func(l *link) error { return l.from.SendTest(vip) }, want: []string{"left true", "standing", "direct" + plain}},
		"a recording": {send: func(l *link) error {
			l.from.SendPromises(vips, []byte("p"))
			l.direct = append(l.direct, l.direct...)
			return nil
		}, want: []string{"standing", "promises"}},
		"its own beacon": {send: func(l *link) error { return l.to.SendTest(vip) }, want: []string{"direct" + plain}},
		"a standing beside relay tests": {send: func(l *link) error {
			l.path.Unicast = true
			return l.from.SendStanding(vips)
		}, want: []string{"standing", "direct" + plain}},
		"a relay test": {send: func(l *link) error { return l.from.SendRelayTest(vip, false) }, want: []string{"left true", "standing", "relay" + plain}},
		"and a short one": {send: func(l *link) error {
			l.err = syscall.ENOBUFS
			return l.from.SendRelayTest(vip, true)
		}, want: []string{"left true", "standing", "relay" + plain, "short" + plain}},
		"a full beacon": {send: func(l *link) error {
			l.err = syscall.ENOBUFS
			l.path = Path{Route: true, Size: Size{Gets: true, Sent: 6}}
			return l.from.SendFull(vip, 7)
		}, want: []string{"standing", "direct true {true true 7}"}},
		"no link": {send: func(l *link) error {
			l.err = syscall.ENETDOWN
			defer drain(&l.direct)
			return l.from.SendTest(vip)
		}, want: []string{"left false"}, err: syscall.ENETDOWN},
	} {
		l := newLink()
		err := c.send(l)
		l.to.Poll()
		if !slices.Equal(l.calls, c.want) || (err == nil) != (c.err == nil) {
			t.Errorf("%s: %q and %v, want %q and %v", name, l.calls, err, c.want, c.err)
		}
	}
}

func TestWhatABusRemembersOfAPeerG3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink()
		l.path.Stalled = time.Hour
		l.to.next(vip.Addr, Path{})
		time.Sleep(l.to.pace.Interval)
		_ = l.from.SendTest(vip)
		if stall := l.to.Stalled("a", vip.Addr); stall != l.to.pace.Interval || !l.to.HearsAny(vip.Addr) || !l.to.Rejoined().IsZero() {
			t.Errorf("after the first beacon, the stall is %v", stall)
		}
		for range MinLost {
			l.from.frame()
		}
		time.Sleep(l.to.pace.Window())
		_ = l.from.SendTest(vip)
		if !l.to.Rejoined().Equal(time.Now()) {
			t.Error("the partition has not ended")
		}
		_ = l.from.SendTest(vip)
		time.Sleep(time.Second)
		if !l.to.LastHeard("a").Equal(time.Now()) {
			t.Error("LastHeard does not read the waiting beacon")
		}
		for _, member := range []string{"a", "c"} {
			l.to.Prune(&cluster.State{Nodes: map[string]cluster.Node{"n": {ServerID: member}}})
			if heard := l.to.HeardLately("a"); heard != (member == "a") || len(l.to.contacts) > 0 {
				t.Errorf("beside the member %s, a is heard: %t; contacts: %v", member, heard, l.to.contacts)
			}
		}
	})
}

func TestABusWithoutANetworkHearsNobodyG3(t *testing.T) {
	if bus := busOf("w", 1); !bus.LastHeard("a").IsZero() || len(bus.Beacons()) > 0 {
		t.Error("a witness hears a beacon")
	}
}

// A switch may send a frame back.
func TestANodesOwnBeaconsAreNoContactG3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus := busOf("a", 1)
		bus.receive(bus.frame(), Direct)
		for range MinLost {
			bus.frame()
		}
		time.Sleep(bus.pace.Window())
		bus.receive(bus.frame(), Direct)
		if bus.HearsAny(vip.Addr) || !bus.Rejoined().IsZero() {
			t.Errorf("it hears a peer, or has rejoined one at %v", bus.Rejoined())
		}
	})
}
