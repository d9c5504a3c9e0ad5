package frames

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"earshot/internal/supervisor"
	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

const (
	// testEvery is the time between two test frames of a kind.
	testEvery = 100 * time.Millisecond
	// maxWindow is the longest time that an exchange may take.
	maxWindow = 5 * time.Second
	// maxSenders and maxNodes limit memory when hosts send forged frames.
	maxSenders = 64
	maxNodes   = 1024
)

// A Tester exchanges test frames and beacons with the other nodes, and answers those who ask for members
// of multicast groups.
type Tester struct {
	taps      *Taps
	addresses Addresses
	queriers  queriers
	beacons   beacons
	greetings greetings
	watches   watches
	clients   clientWatch
}

// NewTester returns a tester that hears by some taps. Without addresses, it answers no query.
func NewTester(taps *Taps, addresses Addresses) *Tester {
	return &Tester{
		taps: taps, addresses: addresses, queriers: queriers{nets: map[network]*queried{}, heard: map[querier]time.Time{}},
		beacons: newBeacons(taps.ns), greetings: greetings{heard: map[spec.Greeting]bool{}},
		watches: watches{clients: map[netip.Addr]counter{}, gateways: map[network]*gatewayProbe{}},
	}
}

// SetNodes says how many nodes the cluster has. Each of them replies to this node's ARP probes.
func (t *Tester) SetNodes(n int) { t.taps.nodes.Store(int64(n)) }

// Run listens for beacons and queriers on the interfaces until ctx ends. Queriers ask only every two
// minutes, so it must run long before an exchange.
func (t *Tester) Run(ctx context.Context, interfaces []string) {
	var listeners sync.WaitGroup
	for _, ifname := range interfaces {
		for _, v6 := range []bool{false, true} {
			listeners.Go(func() { repeatUntilDone(ctx, func() { t.listen(ctx, network{ifname, v6}) }) })
		}
	}
	listeners.Wait()
}

// listen hears a network until its interface is away or ctx ends. It hears what our rules have let
// pass: a socket that hears all frames would make each of them cost half as much again.
func (t *Tester) listen(ctx context.Context, in network) {
	protocol := unix.ETH_P_IP
	if in.v6 {
		protocol = unix.ETH_P_IPV6
	}
	tap, err := t.taps.listen(in.ifname, protocol, forNetwork, tapFilter(in.v6), func(frame []byte) { t.hear(in.ifname, frame) })
	if err != nil {
		return
	}
	defer t.taps.close(tap)
	var answering sync.WaitGroup
	defer answering.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	answering.Go(func() {
		_ = supervisor.Keep(ctx, "group reports", func(ctx context.Context) error { t.answerQueries(ctx, in, tap); return nil })
	})
	t.beacons.listenBy(in, tap)
	defer t.beacons.listenBy(in, nil)
	tap.Run(ctx)
}

func (t *Tester) hear(ifname string, frame []byte) {
	t.beacons.hear(frame)
	t.queriers.hear(ifname, frame)
	t.greetings.hear(ifname, frame)
}

// Exchange sends test frames for each virtual IP, and returns what this node heard meanwhile.
// All nodes must do so at the same time. An error about one address is in its result.
func (t *Tester) Exchange(ctx context.Context, q spec.TestRequest) []spec.TestResult {
	q.Window = min(q.Window, maxWindow)
	vips, err := spec.Addresses(q.Services)
	if err != nil { // the cluster does not accept such services
		return []spec.TestResult{{Error: err.Error()}}
	}
	results := make([]spec.TestResult, len(vips))
	var exchanges sync.WaitGroup
	for i, a := range vips {
		exchanges.Go(func() {
			_ = supervisor.Do("network check", func() { results[i] = t.exchange(ctx, q, a) })
		})
	}
	var mu sync.Mutex
	unicast := map[network]map[string]spec.TestCounts{}
	for _, a := range spec.OnePerNetwork(vips) {
		exchanges.Go(func() {
			_ = supervisor.Do("network check", func() {
				counts := t.exchangeUnicast(ctx, q, a)
				mu.Lock()
				defer mu.Unlock()
				unicast[network{a.Interface, a.Addr.Is6()}] = counts
			})
		})
	}
	exchanges.Wait()
	for _, r := range results {
		for node, u := range unicast[network{r.Interface, r.Address.Is6()}] {
			c := r.From[node]
			c.Unicast, c.UnicastSpan, c.UnicastSent = u.Unicast, u.UnicastSpan, u.UnicastSent
			r.From[node] = c
		}
	}
	return results
}

func (t *Tester) exchange(ctx context.Context, q spec.TestRequest, a spec.Address) spec.TestResult {
	var names []string
	for _, s := range a.Services {
		names = append(names, s.Name)
	}
	r := spec.TestResult{
		Service: strings.Join(names, ", "), Interface: a.Interface, Address: a.Addr, MAC: a.MAC.String(), From: map[string]spec.TestCounts{},
		TriesForeign: true,
	}
	if err := t.fill(ctx, &r, q, a); err != nil {
		r.Error, r.Late = err.Error(), errors.Is(err, errLate)
	}
	r.Queriers, r.Listening = t.queriers.of(a.Interface, a.Addr.Is6())
	return r
}

// fill sends test frames, and writes what came meanwhile into the result.
func (t *Tester) fill(ctx context.Context, r *spec.TestResult, q spec.TestRequest, a spec.Address) error {
	began := time.Now()
	s, err := t.open(a)
	if err != nil {
		return err
	}
	defer s.conn.Close()
	if time.Since(began) > q.Window/2 {
		return errLate
	}
	r.RepliesBy, r.Networks = s.replies.By, s.replies.Networks
	until := time.Now().Add(q.Window)
	if err := s.conn.SetReadDeadline(until); err != nil {
		return err
	}
	var receiving sync.WaitGroup
	firstPeer := func(neighbour) {}
	if !s.gateway.IsValid() && !a.Relay().Unicast {
		in, err := s.newPeerReplyTest(t.taps.ns, q.Nonce)
		if err != nil {
			return err
		}
		defer in.conn.Close()
		firstPeer = func(peer neighbour) { // it listens by now
			receiving.Go(func() {
				_ = supervisor.Do("network check", func() { in.tell(peer) })
			})
		}
		receiving.Go(func() {
			_ = supervisor.Do("network check", func() { r.PeerReplyPasses, r.PeerReplyDropped = in.judge(until) })
		})
	}
	receiving.Go(func() {
		_ = supervisor.Do("network check", func() { r.Senders = s.receive(q, r.From, firstPeer) })
	})
	if s.gateway.IsValid() {
		receiving.Go(func() {
			_ = supervisor.Do("network check", func() { r.Gateway, r.GatewayPings, r.GatewayRefuses = s.askGateway(t.taps.ns) })
		})
	}
	err = s.send(ctx, q, until)
	receiving.Wait()
	return err
}

var errLate = errors.New("the test was late")

// A segment is the network of a virtual IP, as a test needs it.
type segment struct {
	spec.Address
	ifi     *net.Interface
	own     netip.Addr // of this node, from which test frames come
	gateway netip.Addr // the zero Addr if there is none
	replies spec.ReplyRoute
	exits   exits
	conn    *packet.Conn // hears test frames, and packets to the address
}

func (t *Tester) open(a spec.Address) (segment, error) {
	s := segment{Address: a}
	err := t.taps.ns.Do(func() (err error) {
		s.ifi, err = net.InterfaceByName(a.Interface)
		if err != nil {
			return spec.NoInterface(a.Interface)
		}
		s.own = route.OwnAddress(s.ifi, a.Addr)
		s.gateway = route.DefaultGateway(s.ifi, a.Addr.Is6())
		s.replies, _ = route.ForReplies(a) // after an error no detour is known
		s.exits = exitsTo(a, s.ifi.Index)
		s.conn, err = rawsock.Listen(s.ifi, unix.ETH_P_ALL, testFilter(a.Addr))
		if err != nil {
			return fmt.Errorf("listen on %s: %w", a.Interface, err)
		}
		return nil
	})
	return s, err
}

// send sends a test frame of each kind every testEvery until the window is over. Lost frames are an
// error only if none was sent.
func (s segment) send(ctx context.Context, q spec.TestRequest, until time.Time) error {
	tick := time.NewTicker(testEvery)
	defer tick.Stop()
	var failed error
	sent, rounds := false, time.Duration(0)
	for ; time.Now().Before(until); rounds++ {
		for _, kind := range testKinds(s.MAC) {
			f := testFrame{kind: kind, nonce: q.Nonce, node: q.Node}
			if err := s.exits.send(s.conn, f.frame(s.ifi.HardwareAddr, s.own, s.Address)); err != nil {
				failed = fmt.Errorf("send test frame on %s: %w", s.Interface, err)
				continue
			}
			sent = true
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	if 4*rounds < q.Window/testEvery {
		return errLate
	}
	if sent {
		return nil
	}
	return failed
}

// receive counts the test frames of other nodes until the deadline. It returns the senders of other
// packets to the virtual IP.
func (s segment) receive(q spec.TestRequest, from map[string]spec.TestCounts, firstPeer func(neighbour)) (all []spec.Sender) {
	senders := map[string]*spec.Sender{}
	greeted := false
	buf := make([]byte, 2048)
	for {
		n, _, err := s.conn.ReadFrom(buf)
		if err != nil {
			break
		}
		if protocolOf(buf) == spec.TestProtocol {
			f, err := parseTest(buf[:n])
			counts, known := from[f.node]
			fromPeer := err == nil && f.nonce == q.Nonce && f.node != q.Node && f.kind != toNode
			if fromPeer && (known || len(from) < maxNodes) {
				if !greeted && f.kind != fromForeign {
					greeted = true
					firstPeer(neighbourOf(buf))
				}
				from[f.node] = f.kind.addTo(counts)
			}
			continue
		}
		if ttlOf(buf) == spec.HandshakeTTL || ttlOf(buf) == spec.RelayHandshakeTTL { // a node is no client
			continue
		}
		if isAdvertisement(buf) { // OVN replies to askGateway at the MAC that the frame came from
			continue
		}
		to, mac := net.HardwareAddr(buf[:6]).String(), net.HardwareAddr(buf[6:12]).String()
		if senders[mac] == nil && len(senders) < maxSenders {
			senders[mac] = &spec.Sender{MAC: mac}
		}
		sender := senders[mac]
		if sender == nil {
			continue
		}
		sender.Gateway = sender.Gateway || neighbourOf(buf).addr == s.gateway
		if to == s.MAC.String() || to == s.GivenMAC().String() {
			sender.Cluster++
		} else {
			sender.Other++
			sender.To = to
		}
	}
	for _, sender := range senders {
		all = append(all, *sender)
	}
	return all
}

// protocolOf returns the IP protocol of a frame that passed testFilter.
func protocolOf(frame []byte) byte {
	if frame[12] == 0x86 {
		return frame[14+6]
	}
	return frame[14+9]
}

func isAdvertisement(frame []byte) bool {
	return protocolOf(frame) == unix.IPPROTO_ICMPV6 && frame[14+40] == byte(ipv6.ICMPTypeNeighborAdvertisement)
}

func ttlOf(frame []byte) byte {
	if frame[12] == 0x86 {
		return frame[14+7]
	}
	return frame[14+8]
}
