package frames

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/conntrack/tcpreset"
	"earshot/nft/frames/rawsock"
	"earshot/nft/frames/route"
	"earshot/nft/spec"
)

// A firewall stands between the interface and the sockets. To see whether it passes open connections, a node counts the
// segments of some of them in both places. It provokes a segment from idle clients, as a TCP keepalive does.

const (
	// sampledConnections fit into one socket's filter.
	sampledConnections = 8
	// sampleLasts is short, so that a few banned clients do not stand for all.
	sampleLasts = 2 * time.Second
	// askEvery is longer than the half second in which Linux replies to only one such probe.
	askEvery = 550 * time.Millisecond
)

// A deliveryWatch is one sample of connections.
type deliveryWatch struct {
	began, asked time.Time
	ifindex      int
	sample       []sockets.Connection
	arrivals     counter // open unless the sample is empty
	received     uint32  // by their sockets
	delivered    bool    // at the last look
}

// WatchDelivery reports whether segments of open connections to these addresses have reached their sockets since the
// last call, or were all dropped on this node. Neither holds if none came, or if the sockets are in a container. A call
// without addresses ends the watch. ignoreWindows is called for the connections whose clients are about to be asked.
func (t *Tester) WatchDelivery(at spec.Address, to []netip.Addr, ignoreWindows func([]spec.Flow) error) (delivered, dropped bool, err error) {
	all := &t.watches
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.deliveries == nil {
		all.deliveries = map[netip.Addr]deliveryWatch{}
	}
	w := all.deliveries[at.Addr]
	if len(to) == 0 {
		w.close()
		delete(all.deliveries, at.Addr)
		return false, false, nil
	}
	err = t.taps.ns.Do(func() error {
		delivered, dropped = w.look()
		return errors.Join(w.renew(at.Interface, to), w.askIdle(ignoreWindows))
	})
	all.deliveries[at.Addr] = w
	return delivered, dropped, err
}

func (w *deliveryWatch) look() (delivered, dropped bool) {
	if len(w.sample) == 0 {
		return false, false
	}
	arrived, _ := w.arrivals.got() // first, so that these have reached their sockets
	received, complete := w.count()
	if !complete { // what arrives for a closed socket shows nothing
		w.close()
		return false, false
	}
	delivered = received != w.received
	dropped = arrived && !delivered && !w.delivered // it may have come during the last look
	w.received, w.delivered = received, delivered
	return delivered, dropped
}

// count adds up the segments that the sockets have received, if all are still there.
func (w *deliveryWatch) count() (sum uint32, complete bool) {
	for _, c := range w.sample {
		received, known := c.ID.Received()
		if !known {
			return 0, false
		}
		sum += received
	}
	return sum, true
}

// renew takes another sample when it is due.
func (w *deliveryWatch) renew(ifname string, to []netip.Addr) error {
	if time.Since(w.began) < sampleLasts {
		return nil
	}
	w.close()
	*w = deliveryWatch{began: time.Now()}
	link, err := route.FindLink(ifname)
	if err != nil {
		return err
	}
	sample, err := sampleConnections(to)
	if err != nil || len(sample) == 0 {
		return err
	}
	w.ifindex, w.sample = link.Index, sample
	w.received, _ = w.count() // the next look finds a closed one, too
	w.arrivals, err = newCounter(link.Interface, network{ifname: ifname}, unix.ETH_P_ALL, segmentFilter(sample))
	if err != nil {
		w.sample = nil
	}
	return err
}

// sampleConnections picks some connections at random. It leaves out this node's own, such as a health check's.
func sampleConnections(to []netip.Addr) (sample []sockets.Connection, err error) {
	seen := 0
	err = sockets.Query{States: sockets.Established}.Each(func(c sockets.Connection) {
		if !slices.Contains(to, c.Local.Addr()) || c.Peer.Addr() == c.Local.Addr() {
			return
		}
		seen++
		slot := rand.IntN(seen)
		if len(sample) < sampledConnections {
			sample = append(sample, c)
		} else if slot < len(sample) {
			sample[slot] = c
		}
	})
	return sample, err
}

// segmentFilter accepts what the clients send within these connections.
func segmentFilter(sample []sockets.Connection) (filter []bpf.Instruction) {
	protocolAt, sourceAt, tcpAt, etherType := uint32(14+9), uint32(14+12), uint32(14+20), uint32(unix.ETH_P_IP)
	if sample[0].Local.Addr().Is6() {
		protocolAt, sourceAt, tcpAt, etherType = 14+6, 14+8, 14+40, unix.ETH_P_IPV6
	}
	for _, c := range sample { // each takes the place of the instruction that refuses
		ports := uint32(c.Peer.Port())<<16 | uint32(c.Local.Port())
		fields := []rawsock.Field{rawsock.Uint32(tcpAt, ports), rawsock.Uint16(12, etherType), rawsock.Byte(protocolAt, unix.IPPROTO_TCP)}
		fields = append(fields, rawsock.AddressAt(sourceAt, c.Peer.Addr())...)
		filter = append(filter[:max(len(filter)-1, 0)], rawsock.AllOf(fields...)...)
	}
	return append([]bpf.Instruction{
		bpf.LoadAbsolute{Off: tcpAt + rawsock.TCPFlagsAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: rawsock.SYN | rawsock.RST, SkipFalse: 1},
		bpf.RetConstant{Val: 0},
	}, filter...)
}

// askIdle sends each client an ACK outside its window, to which the client replies with an ACK.
func (w *deliveryWatch) askIdle(ignoreWindows func([]spec.Flow) error) error {
	if len(w.sample) == 0 || w.delivered || time.Since(w.asked) < askEvery {
		return nil
	}
	w.asked = time.Now()
	var flows []spec.Flow
	for _, c := range w.sample {
		flows = append(flows, spec.Flow{Protocol: spec.TCP, Client: c.Peer, Server: c.Local})
	}
	// After `nft flush ruleset`, conntrack would learn the windows from this ACK, and find all real segments invalid.
	err := ignoreWindows(flows)
	if err != nil {
		return err
	}
	tickler, err := tcpreset.NewTickler()
	if err != nil {
		return err
	}
	defer tickler.Close()
	for _, c := range w.sample {
		ack := rawsock.TCPSegment{Flags: rawsock.ACK, Seq: rand.Uint32(), Ack: rand.Uint32()}
		err = errors.Join(err, tickler.SendSegment(ack, c.Local, c.Peer, w.ifindex))
	}
	return err
}

// close does not wait: the kernel takes some milliseconds for a socket.
func (w *deliveryWatch) close() {
	if len(w.sample) > 0 {
		go w.arrivals.conn.Close()
	}
	w.sample = nil
}
