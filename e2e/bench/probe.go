package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/hashmode"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
)

// probe sends echo requests from a list of addresses, and notes when each address got its first
// answer. Nothing sends an echo request again, and the kernel answers it alone. So neither
// retransmissions nor servers change the result.
type probe struct {
	conn  *ipv4.PacketConn
	every time.Duration // between two requests of one address: the precision of the result
	limit time.Duration // for all addresses to be answered

	mu      sync.Mutex
	id      int // of the current requests: answers to earlier ones do not count
	sources []netip.Addr
	first   []time.Time // answer to each source; zero: none yet
	left    int         // sources without an answer
}

// newProbe opens a probe at a client.
func newProbe(c *lab.Client, every, limit time.Duration) (*probe, error) {
	conn, err := c.ListenPacket("ip4:icmp", "0.0.0.0")
	if err != nil {
		return nil, err
	}
	p := &probe{conn: ipv4.NewPacketConn(conn), every: every, limit: limit}
	go p.read()
	return p, nil
}

// read notes answers until the probe is closed.
func (p *probe) read() {
	buf := make([]byte, 256)
	for {
		n, _, _, err := p.conn.ReadFrom(buf)
		if err != nil {
			return
		}
		m, err := icmp.ParseMessage(1, buf[:n])
		if err != nil || m.Type != ipv4.ICMPTypeEchoReply {
			continue
		}
		if e, ok := m.Body.(*icmp.Echo); ok {
			p.note(e.ID, e.Seq, time.Now())
		}
	}
}

// note notes the answer to a source.
func (p *probe) note(id, source int, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id != p.id || source >= len(p.first) || !p.first[source].IsZero() {
		return
	}
	p.first[source] = at
	p.left--
}

// reset forgets all answers. From now on these sources ask.
func (p *probe) reset(sources []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.id = (p.id + 1) & 0xffff
	p.sources, p.left, p.first = sources, len(sources), make([]time.Time, len(sources))
}

// due returns the sources that have to ask.
func (p *probe) due() (id int, sources []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.first {
		if p.first[i].IsZero() {
			sources = append(sources, i)
		}
	}
	return p.id, sources
}

// ask sends one request from each source that is due.
func (p *probe) ask() error {
	id, due := p.due()
	for _, i := range due {
		m := icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{ID: id, Seq: i}}
		packet, err := m.Marshal(nil)
		if err != nil {
			return err
		}
		from := &ipv4.ControlMessage{Src: p.sources[i].AsSlice()}
		_, err = p.conn.WriteTo(packet, from, &net.IPAddr{IP: shared.AsSlice()})
		if err != nil && !unreachable(err) {
			return fmt.Errorf("ask as %s: %w", p.sources[i], err)
		}
	}
	return nil
}

// allAnswered asks until each source got an answer. It returns the time from a moment to the last
// of the first answers.
func (p *probe) allAnswered(ctx context.Context, sources []netip.Addr, since time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, p.limit)
	defer cancel()
	tick := time.NewTicker(p.every)
	defer tick.Stop()
	p.reset(sources)
	for {
		if err := p.ask(); err != nil {
			return 0, err
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("%d of %d clients got no answer: %w", p.waiting(), len(sources), context.Cause(ctx))
		case <-tick.C:
		}
		if p.waiting() == 0 {
			return p.last().Sub(since), nil
		}
	}
}

// waiting is the number of sources without an answer.
func (p *probe) waiting() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.left
}

// last is the time of the last first answer.
func (p *probe) last() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.MaxFunc(p.first, time.Time.Compare)
}

func (p *probe) close() { p.conn.Close() }

// sourcePerBucket finds a source address of the client for each bucket.
func sourcePerBucket(c *lab.Client, spec hashmode.Spec) ([]netip.Addr, error) {
	sources := make([]netip.Addr, spec.Buckets)
	left := spec.Buckets
	for i := range 1<<(32-c.Sources.Bits()) - 2 {
		source := c.Source(i)
		b := spec.Bucket(netip.AddrPortFrom(source, 0), 0)
		if !sources[b].IsValid() {
			sources[b] = source
			left--
		}
		if left == 0 {
			return sources, nil
		}
	}
	return nil, fmt.Errorf("no address of %s falls into %d of the buckets", c.Sources, left)
}

// clientsOf finds source addresses in different buckets of a node.
func clientsOf(c *lab.Client, s api.ServiceStatus, node string) ([]netip.Addr, error) {
	clients, err := allClientsOf(c, s, node)
	if err != nil {
		return nil, err
	}
	if len(clients) < probed {
		return nil, fmt.Errorf("%s owns only %d buckets", node, len(clients))
	}
	return clients[:probed], nil
}

// allClientsOf returns one client for each bucket of a node.
func allClientsOf(c *lab.Client, s api.ServiceStatus, node string) ([]netip.Addr, error) {
	sources, err := sourcePerBucket(c, hashmode.Spec{Mode: hashmode.Mode(s.Hash), Buckets: s.Buckets, Seed: s.Seed})
	if err != nil {
		return nil, err
	}
	var clients []netip.Addr
	for _, n := range s.Nodes {
		if n.Name != node {
			continue
		}
		own, err := hashmode.ParseSet(n.Own, s.Buckets)
		if err != nil {
			return nil, err
		}
		for b := range own.All() {
			clients = append(clients, sources[b])
		}
	}
	return clients, nil
}

// setClusterMAC gives the current namespace a permanent neighbour entry of the virtual IP.
func setClusterMAC(device string) error {
	link, err := netlink.LinkByName(device)
	if err != nil {
		return err
	}
	mac, err := net.ParseMAC(clusterMAC)
	if err != nil {
		return err
	}
	return netlink.NeighSet(&netlink.Neigh{
		LinkIndex: link.Attrs().Index, IP: shared.AsSlice(), HardwareAddr: mac, State: netlink.NUD_PERMANENT,
	})
}
