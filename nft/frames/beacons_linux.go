package frames

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/mdlayher/ethernet"

	"earshot/internal/sockets"
	"earshot/nft/conn"
	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// Nodes show each other on the clients' own network that they are alive. A beacon is a frame like a client's, so it
// arrives wherever clients' frames do. This package does not read its message.

// beacon is the kind of test frame that carries a message.
const beacon testKind = 4

// beaconHeader is the length of what stands before the message: two ports, the magic, the sender's facts
// and the kind.
const beaconHeader = spec.TestKindAt + 1

// maxBeacons is how many wait to be read: what a large cluster sends in some seconds.
const maxBeacons = 1024

// beacons is one node's state for sending and hearing beacons, relay tests and lease probes.
type beacons struct {
	ns   *conn.Namespace
	news chan struct{}

	mu      sync.Mutex
	taps    map[network]*rawsock.Tap
	waiting [][]byte
	tests   [][]byte // messages of relay tests
	own     map[network]ownAddr
	exits   map[int]*knownExits // by index of the interface
	peers   map[sender]peerFacts
	asked   map[netip.Addr]*leaseProbe
	answer  bool // a peer's kernel has replied to a lease probe
}

// A network has one beacon, however many addresses are shared there.
type network struct {
	ifname string
	v6     bool
}

// ownAddr is this node's own address in a network. To find it takes many times longer than to send a
// beacon, so it is remembered for ownAddrLasts.
type ownAddr struct {
	netip.Addr
	found time.Time
}

const ownAddrLasts = 10 * time.Second

func newBeacons(ns *conn.Namespace) beacons {
	return beacons{
		ns: ns, news: make(chan struct{}, 1), taps: map[network]*rawsock.Tap{}, own: map[network]ownAddr{},
		exits: map[int]*knownExits{}, asked: map[netip.Addr]*leaseProbe{}, peers: map[sender]peerFacts{},
	}
}

// hear keeps the message of a frame, if it has one.
func (b *beacons) hear(frame []byte) {
	b.hearRelayTest(frame)
	b.hearReturned(frame)
	message, ok := parseMessage(frame, beacon)
	if !ok {
		return
	}
	defer b.signal()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.learn(frame, message)
	if len(b.waiting) == maxBeacons { // the newest beacons show who is heard
		b.waiting = b.waiting[1:]
	}
	b.waiting = append(b.waiting, bytes.Clone(message[:min(len(message), rawsock.LogCopied)]))
}

func (b *beacons) signal() {
	select {
	case b.news <- struct{}{}:
	default:
	}
}

// listenBy says which tap hears a network; nil for none. From then on beacons can leave, too.
func (b *beacons) listenBy(in network, t *rawsock.Tap) {
	defer b.signal()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.taps[in] = t
	if t == nil {
		delete(b.taps, in)
	}
}

// parseMessage returns the message of a frame of this kind, with the padding behind it.
func parseMessage(frame []byte, kind testKind) (message []byte, ok bool) {
	header := 14 + 20
	if len(frame) > 12 && frame[12] == 0x86 {
		header = 14 + 40
	}
	b := frame[min(header, len(frame)):]
	if len(b) < beaconHeader || string(b[4:4+len(magic)]) != magic || testKind(b[beaconHeader-1]) != kind {
		return nil, false
	}
	return b[beaconHeader:], true
}

// News signals that a beacon, or a reply to AskKernel, has come.
func (t *Tester) News() <-chan struct{} { return t.beacons.news }

// Beacons returns the messages of all beacons that have come since the last call.
func (t *Tester) Beacons() [][]byte {
	b := &t.beacons
	t.taps.drain()
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.waiting
	b.waiting = nil
	return all
}

// SendBeacon sends a message to the other nodes, once in each network of the virtual IPs. For a
// unicast address it goes to the MAC of each peer. It returns an error if no beacon has left.
func (t *Tester) SendBeacon(to []spec.Address, message []byte) error {
	tried := spec.OnePerNetwork(to)
	var failed []error
	for _, a := range tried {
		if err := t.beacons.send(network{a.Interface, a.Addr.Is6()}, a, beacon, message); err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) < len(tried) {
		return nil
	}
	return errors.Join(failed...)
}

// SendFullBeacon sends a beacon to the cluster MAC that is as large as the smallest MTU of the nodes.
func (t *Tester) SendFullBeacon(to spec.Address, message []byte) error {
	return t.beacons.sendUpTo(maxPacket, network{to.Interface, to.Addr.Is6()}, to, beacon, message)
}

// send sends a message as a frame of this kind, without padding.
func (b *beacons) send(in network, a spec.Address, kind testKind, message []byte) error {
	return b.sendUpTo(0, in, a, kind, message)
}

// sendUpTo pads a frame to no more than size bytes.
func (b *beacons) sendUpTo(size int, in network, a spec.Address, kind testKind, message []byte) error {
	b.mu.Lock()
	out := b.taps[in]
	from := b.own[in]
	b.mu.Unlock()
	if out == nil {
		return fmt.Errorf("send beacon: %w", spec.NoInterface(in.ifname))
	}
	if !out.Connected() { // the kernel would drop the frame, and say nothing
		return fmt.Errorf("send beacon: interface %s has no carrier", in.ifname)
	}
	if time.Since(from.found) > ownAddrLasts {
		from = ownAddr{found: time.Now()}
		if err := b.ns.Do(func() error { from.Addr = route.OwnAddress(out.Interface, a.Addr); return nil }); err != nil {
			return err
		}
		b.mu.Lock()
		b.own[in] = from
		b.mu.Unlock()
	}
	var own peerFacts
	if kind == relayTest || kind == beacon {
		own.mtu = min(out.MTU(), maxPacket)
	}
	body := append(testFrame{kind: kind, nonce: own.nonce()}.body()[:beaconHeader], message...)
	frame := ethernet.Frame{Source: out.Interface.HardwareAddr, Destination: a.MAC, EtherType: ethernet.EtherTypeIPv4}
	if in.v6 {
		frame.EtherType = ethernet.EtherTypeIPv6
	}
	relay := a.Relay()
	if kind == relayTest || kind == spec.LeaseQuestion { // they leave from another node's port, or as if they did
		from.Addr = foreignAddress(a.Addr)
	}
	frame.Payload = controlPacket(from.Addr, a.Addr, body)
	if kind == beacon && size > 0 {
		padding := min(size, own.mtu, b.smallestMTU(a.Addr)) - len(frame.Payload)
		frame.Payload = controlPacket(from.Addr, a.Addr, append(body, make([]byte, max(padding, 0))...))
	}
	if relay.On() {
		frame.Source = relay.Self[:] // the tap has the MAC of the time when it was opened
	}
	switch {
	case kind == greeting && relay.Unicast:
		frame.Destination = ethernet.Broadcast // it is for nodes of another cluster, whose MACs are unknown
	case kind == relayTest || relay.Unicast:
		return sendToPeers(out.Conn, frame, relay.Peers, func(peer spec.NodeMAC) []byte {
			if kind != relayTest {
				return frame.Payload
			}
			reported, _ := b.factsOf(peer, a.Addr)
			padding := min(size, own.mtu, cmp.Or(reported.mtu, usualMTU)) - len(frame.Payload)
			return controlPacket(from.Addr, a.Addr, append(body, make([]byte, max(padding, 0))...))
		})
	}
	return b.exitsTo(a, out.Interface.Index).send(out.Conn, frame)
}

// controlPacket returns a test frame's packet in the class of the nodes' own traffic.
func controlPacket(from, to netip.Addr, body []byte) []byte {
	p := rawsock.IPPacket(spec.TestProtocol, from, to, body)
	if to.Is6() {
		p[0], p[1] = p[0]|sockets.ControlClass>>4, sockets.ControlClass&0xf<<4
		return p
	}
	p[1], p[10], p[11] = sockets.ControlClass, 0, 0
	binary.BigEndian.PutUint16(p[10:], rawsock.Checksum(p[:20]))
	return p
}
