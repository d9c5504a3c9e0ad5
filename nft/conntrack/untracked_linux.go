package conntrack

// Conntrack may lose a connection behind DNAT, as by a flush. Then only the container's socket knows the client (rule K11).

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/container"
	"earshot/internal/sockets"
	"earshot/nft/conn"
	"earshot/nft/frames"
	"earshot/nft/spec"
)

const (
	// A move may wait for the search, which takes some milliseconds for each container.
	mostSearchedPorts = 64
	searchLimit       = time.Second
	// guessSeconds is how long a guessed entry outlives an agent that crashes.
	guessSeconds = 10
)

// resetUntracked resets the clients of such connections to an address. The buckets, by service, must be closed: a
// client of another address answers with a reset, which must not reach its server.
func (t *Table) resetUntracked(a spec.Address, buckets map[string]hashmode.Set) error {
	byPort, err := t.guessPassages(a, buckets)
	for _, guessed := range byPort { // two ports may lead to one socket, which can have only one entry at a time
		tracked, trackErr := t.track(guessed)
		_, abortErr := t.abort(tracked, a.Interface, tellClients)
		err = errors.Join(err, trackErr, abortErr)
	}
	return err
}

// guessPassages takes each client of a published port for one of the address.
func (t *Table) guessPassages(a spec.Address, buckets map[string]hashmode.Set) (map[uint16][]passage, error) {
	ctx, cancel := context.WithTimeout(context.Background(), searchLimit)
	defer cancel()
	byPort := map[uint16][]passage{}
	err := t.ns.Do(func() error {
		if !container.Forwards(a.Addr) {
			return nil
		}
		given := t.inBuckets(addresses{a.Addr: a}, buckets)
		listeners, err := sockets.Listeners("tcp", 0)
		container.EachClient(ctx, publishable(a, listeners), func(published netip.AddrPort, c sockets.Connection) {
			flow := tuple{client: c.Peer, server: published}
			if c.State&sockets.HalfOpen == 0 && given(flow) {
				byPort[published.Port()] = append(byPort[published.Port()], passage{flow.ends(), endsOf(c).ends()})
			}
		})
		return err
	})
	return byPort, err
}

// publishable are the TCP ports that may lead to a container: those that services name, and those that an engine may hold.
func publishable(a spec.Address, listeners []sockets.Listener) (ports []netip.AddrPort) {
	add := func(number uint16) {
		port := netip.AddrPortFrom(a.Addr, number)
		if len(ports) < mostSearchedPorts && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	for _, s := range a.Services {
		for _, p := range s.Ports {
			if p.Protocol == spec.TCP {
				add(p.Number)
			}
		}
	}
	for _, l := range listeners {
		if l.Takes(a.Addr) {
			add(l.Address.Port())
		}
	}
	return ports
}

// track gives an entry to those connections that have none, and returns them.
func (t *Table) track(all []passage) (tracked []passage, err error) {
	missing, err := t.withoutEntry(all)
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(missing, atOnce) {
		var m []byte
		for i, p := range some {
			m = appendTranslated(m, uint32(i), p)
		}
		note := func(i int, _ uint16, body []byte) error {
			if conn.ErrorOf(body) == nil { // else the client has used its port again
				tracked = append(tracked, some[i])
			}
			return nil
		}
		err = t.lists.use(func(c *conn.Netfilter) error { return c.Converse(m, len(some), note) })
		if err != nil {
			break
		}
	}
	return tracked, err
}

// withoutEntry goes by the server's replies, whose tuple is the same at whichever address the client has arrived.
func (t *Table) withoutEntry(all []passage) (missing []passage, err error) {
	for some := range slices.Chunk(all, atOnce) { // queued packets wait for look-ups, too
		replies, found := make([]spec.Flow, len(some)), make([]bool, len(some))
		for i, p := range some {
			socket := p.atServer.tuple()
			replies[i] = spec.Flow{Protocol: spec.TCP, Client: socket.server, Server: socket.client}
		}
		err = t.lookUp(replies, func(i int, _ entry) { found[i] = true })
		if err != nil {
			return nil, err
		}
		for i, p := range some {
			if !found[i] {
				missing = append(missing, p)
			}
		}
	}
	return missing, nil
}

// tellClients leaves the servers alone, and reports no silent one: the connection may not be ours.
func tellClients(a *frames.Aborter, all []passage) (ended int, err error) {
	sides := func(p passage) frames.Forwarded {
		c := p.nearServer()
		c.KeepNear = true
		return c
	}
	ended, _, err = inChunks(all, sides, a.Abort)
	return ended, err
}

// appendTranslated appends a message that makes the entry of an open connection behind DNAT.
func appendTranslated(m []byte, seq uint32, p passage) []byte {
	server, addressKind := p.atServer.tuple().server, uint16(attrNATAddress4)
	if server.Addr().Is6() {
		addressKind = attrNATAddress6
	}
	start := len(m)
	m = appendEntry(m, seq, unix.NLM_F_EXCL, p.flow(), stateEstablished, statusReplied|statusAssured|statusFixed, guessSeconds)
	nat := len(m)
	m = conn.StartNested(m, attrDNAT)
	m = conn.AppendAttribute(m, addressKind, server.Addr().AsSlice()...)
	ports := len(m)
	m = conn.StartNested(m, attrNATPorts)
	m = conn.AppendAttribute(m, attrNATFirstPort, binary.BigEndian.AppendUint16(nil, server.Port())...)
	conn.EndNested(m, ports)
	conn.EndNested(m, nat)
	conn.EndMessage(m, start)
	return m
}
