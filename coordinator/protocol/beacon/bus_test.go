package beacon

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// fakeNetwork delivers each frame once, to the Bus that reads it first.
type fakeNetwork struct {
	direct, relayed [][]byte
	err             error
}

func (n *fakeNetwork) SendBeacon(_ []spec.Address, m []byte) error {
	return n.SendFullBeacon(spec.Address{}, m)
}

func (n *fakeNetwork) SendFullBeacon(_ spec.Address, m []byte) error {
	n.direct = append(n.direct, m)
	return n.err
}

func (n *fakeNetwork) SendRelayTest(to spec.Address, m []byte) error {
	return n.SendShortRelayTest(to, m)
}

func (n *fakeNetwork) SendShortRelayTest(_ spec.Address, m []byte) error {
	n.relayed = append(n.relayed, m)
	return n.err
}

func (n *fakeNetwork) Beacons() [][]byte    { return drain(&n.direct) }
func (n *fakeNetwork) RelayTests() [][]byte { return drain(&n.relayed) }

func drain[T any](queue *[]T) []T {
	all := *queue
	*queue = nil
	return all
}

// linkFixture has a sender and a receiver, and records the calls of their handlers.
type linkFixture struct {
	fakeNetwork
	from, to *Bus
	path     Path
	calls    []string
}

var (
	vip  = spec.Address{Addr: netip.MustParseAddr("192.0.2.1")}
	vips = []spec.Address{vip}
)

func newLinkFixture() *linkFixture {
	f := &linkFixture{from: busOf("a", 1), to: busOf("b", 1)}
	record := func(format string, args ...any) { f.calls = append(f.calls, fmt.Sprintf(format, args...)) }
	f.from.cfg.Network, f.to.cfg.Network = f, f
	f.from.cfg.Path = func(netip.Addr) Path { return f.path }
	f.from.cfg.OnSent = func(_ netip.Addr, _ time.Time, left bool) { record("left %t", left) }
	f.to.cfg.OnStanding = func(string, []byte) { record("standing") }
	f.to.cfg.OnPromises = func(string, []byte) { record("promises") }
	f.to.cfg.OnHeard = func(b Beacon, kind Kind) {
		record("%s %t %v", []string{"direct", "relay", "short"}[kind], b.Route, b.Size)
	}
	return f
}

func TestWhichHandlersABeaconReachesV1(t *testing.T) {
	const plain = " false {false false 0}"
	for name, c := range map[string]struct {
		send func(*linkFixture) error
		want []string
		err  error
	}{
		"a test": {send: func(f *linkFixture) error { return f.from.SendTest(vip) }, want: []string{"left true", "standing", "direct" + plain}},
		"a recording": {send: func(f *linkFixture) error {
			f.from.SendPromises(vips, []byte("p"))
			f.direct = append(f.direct, f.direct...)
			return nil
		}, want: []string{"standing", "promises"}},
		"its own beacon": {send: func(f *linkFixture) error { return f.to.SendTest(vip) }, want: []string{"direct" + plain}},
		"a standing beside relay tests": {send: func(f *linkFixture) error {
			f.path.Unicast = true
			return f.from.SendStanding(vips)
		}, want: []string{"standing", "direct" + plain}},
		"a relay test": {send: func(f *linkFixture) error { return f.from.SendRelayTest(vip, false) }, want: []string{"left true", "standing", "relay" + plain}},
		"and a short one": {send: func(f *linkFixture) error {
			f.err = syscall.ENOBUFS
			return f.from.SendRelayTest(vip, true)
		}, want: []string{"left true", "standing", "relay" + plain, "short" + plain}},
		"a full beacon": {send: func(f *linkFixture) error {
			f.err = syscall.ENOBUFS
			f.path = Path{Route: true, Size: Size{Gets: true, Sent: 6}}
			return f.from.SendFull(vip, 7)
		}, want: []string{"standing", "direct true {true true 7}"}},
		"no link": {send: func(f *linkFixture) error {
			f.err = syscall.ENETDOWN
			defer drain(&f.direct)
			return f.from.SendTest(vip)
		}, want: []string{"left false"}, err: syscall.ENETDOWN},
	} {
		f := newLinkFixture()
		err := c.send(f)
		f.to.Poll()
		if !slices.Equal(f.calls, c.want) || (err == nil) != (c.err == nil) {
			t.Errorf("%s: %q and %v, want %q and %v", name, f.calls, err, c.want, c.err)
		}
	}
}

func TestWhatABusRemembersOfAPeerG3(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLinkFixture()
		f.path.Stalled = time.Hour
		f.to.next(vip.Addr, Path{})
		time.Sleep(f.to.pace.Interval)
		_ = f.from.SendTest(vip)
		if stall := f.to.Stalled("a", vip.Addr); stall != f.to.pace.Interval || !f.to.HearsAny(vip.Addr) || !f.to.Rejoined().IsZero() {
			t.Errorf("after the first beacon, the stall is %v", stall)
		}
		for range MinLost {
			f.from.frame()
		}
		time.Sleep(f.to.pace.Window())
		_ = f.from.SendTest(vip)
		assert.True(t, f.to.Rejoined().Equal(time.Now()), "the partition has not ended")
		_ = f.from.SendTest(vip)
		time.Sleep(time.Second)
		assert.True(t, f.to.LastHeard("a").Equal(time.Now()), "LastHeard does not read the waiting beacon")
		for _, member := range []string{"a", "c"} {
			f.to.Prune(&cluster.State{Nodes: map[string]cluster.Node{"n": {ServerID: member}}})
			if heard := f.to.HeardLately("a"); heard != (member == "a") || len(f.to.contacts) > 0 {
				t.Errorf("beside the member %s, a is heard: %t; contacts: %v", member, heard, f.to.contacts)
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
