package conntrack

// Conntrack may lose a connection behind DNAT, as by a flush. Then only the container's socket knows the client (rule
// K11).

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/internal/container"
	"earshot/internal/sockets"
	"earshot/nft/conntrack/tcpreset"
	"earshot/nft/spec"
)

// A search takes some milliseconds for each container.
const (
	maxSearchedPorts = 64
	searchLimit      = 5 * time.Second
)

// TickleUntracked tickles the clients of containers whose connections conntrack has lost, in the given buckets of each
// service. The owner of the bucket resets their replies. Nothing goes to a server, because its socket does not show at
// which address the client has arrived.
func (t *Table) TickleUntracked(ctx context.Context, services []spec.Service, buckets map[string]hashmode.Set) (found bool, err error) {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	began := time.Now() // one census of the containers serves all addresses
	for _, a := range vips {
		concerned := slices.ContainsFunc(a.Services, func(s spec.Service) bool { return !buckets[s.Name].Empty() })
		if concerned {
			some, failure := t.tickleUntrackedAt(ctx, began, a, buckets)
			found = found || some
			err = errors.Join(err, failure)
		}
	}
	return found, err
}

func (t *Table) tickleUntrackedAt(ctx context.Context, began time.Time, a spec.Address, buckets map[string]hashmode.Set) (found bool, err error) {
	guessed, err := t.guessNATFlows(ctx, began, a, buckets)
	if err != nil {
		return false, err
	}
	lost, err := t.withoutEntry(guessed)
	if err != nil {
		return false, err
	}
	tickle := tickleClients
	if a.Single() && !a.Absent() {
		tickle = tickleAndReset
	}
	_, err = t.abort(lost, a.Interface, tickle)
	return len(lost) > 0, err
}

// guessNATFlows reads the clients from the containers' sockets. It assumes that each client of a published port has
// arrived at this address.
func (t *Table) guessNATFlows(ctx context.Context, began time.Time, a spec.Address, buckets map[string]hashmode.Set) (all []natFlow, err error) {
	err = t.ns.Do(func() error {
		if !container.Forwards(a.Addr) {
			return nil
		}
		given := t.inBuckets(addresses{a.Addr: a}, buckets)
		listeners, err := sockets.Listeners("tcp", 0)
		container.EachClient(ctx, began, publishable(a, listeners), func(published netip.AddrPort, c sockets.Connection) {
			flow := tuple{client: c.Peer, server: published}
			if c.State&sockets.HalfOpen == 0 && given(flow) {
				all = append(all, natFlow{flow.pack(), tupleOf(c).pack()})
			}
		})
		return err
	})
	return all, err
}

// publishable returns the TCP ports that may lead to a container: the ports that services name, and the ports that a
// container engine may hold open.
func publishable(a spec.Address, listeners []sockets.Listener) (ports []netip.AddrPort) {
	add := func(number uint16) {
		port := netip.AddrPortFrom(a.Addr, number)
		if len(ports) < maxSearchedPorts && !slices.Contains(ports, port) {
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

// withoutEntry returns the connections that conntrack knows by neither tuple. Nothing translates their segments.
func (t *Table) withoutEntry(all []natFlow) (lost []natFlow, err error) {
	for some := range slices.Chunk(all, batchSize) { // queued packets wait for look-ups, too
		var flows []spec.Flow
		for _, p := range some {
			socket := p.atServer.tuple()
			flows = append(flows, p.flow(), spec.Flow{Protocol: spec.TCP, Client: socket.server, Server: socket.client})
		}
		found := make([]bool, len(some))
		err = t.lookUp(flows, func(i int, e entry) {
			// A server that writes after a flush makes an entry without the published address.
			madeByServer := e.original.client == some[i/2].atServer.tuple().server
			if !madeByServer {
				found[i/2] = true
			}
		})
		if err != nil {
			return nil, err
		}
		for i, p := range some {
			if !found[i] {
				lost = append(lost, natFlow{p.atClient, p.atClient})
			}
		}
	}
	return lost, nil
}

// tickleClients resets nobody, because a client may have used its port again, with another node.
func tickleClients(a *tcpreset.Aborter, all []natFlow) (ended int, err error) {
	ended, _, err = inChunks(all, natFlow.nearClient, func(some []tcpreset.Forwarded) (int, []int, error) {
		a.Tickle(some)
		return 0, nil, nil
	})
	return ended, err
}

// tickleAndReset also resets the replies that come to this node: a removed address has no new owner.
func tickleAndReset(a *tcpreset.Aborter, all []natFlow) (ended int, err error) {
	ended, _, err = inChunks(all, natFlow.nearClient, func(some []tcpreset.Forwarded) (int, []int, error) {
		return a.AbortByClients(some, clientWait)
	})
	return ended, err
}
