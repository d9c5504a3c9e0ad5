package conntrack

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// Reset ends the TCP connections that this node has in some buckets of a service, and returns their
// number. The client gets a reset at once, even if it only waits for an answer; the server gets an
// error. Connections stay if no other node hears their client, or if their server is in a
// container. Services are all that the node has. The error is an UnsupportedError if the kernel
// cannot end connections.
func (t *Table) Reset(services []spec.Service, service string, buckets hashmode.Set) (int, error) {
	shared, err := spec.ByAddress(services)
	if err != nil {
		return 0, err
	}
	open, err := t.sockets(sockets.Open)
	if err != nil {
		return 0, err
	}
	if i := slices.IndexFunc(services, func(s spec.Service) bool { return s.Name == service && s.Single }); i >= 0 {
		return t.resetSingle(services[i], open)
	}
	translated := translations{} // read after the sockets, so that it has all of them
	if err := t.list(func(e entry, _ []byte) { translated.note(e) }); err != nil {
		return 0, err
	}
	ended, err := t.end(open, shared, translated, map[string]hashmode.Set{service: buckets})
	if slices.ContainsFunc(services, func(s spec.Service) bool { return s.Name == service && s.Grace }) {
		err = errors.Join(err, t.forgetForwarded(open, shared, translated, service, buckets))
	}
	return ended, err
}

// forgetForwarded deletes the entries of connections to containers. Conntrack would list them for days, and each later
// drain would wait for them (rule G4).
func (t *Table) forgetForwarded(open []sockets.ID, shared addresses, translated translations, service string, buckets hashmode.Set) error {
	for _, s := range open {
		delete(translated, endsByID(s))
	}
	var gone []spec.Flow
	local := t.localClients()
	for _, flow := range translated {
		name, bucket, _ := shared.bucketOf(unix.IPPROTO_TCP, flow)
		if name == service && buckets.Has(bucket) && !local.has(flow.client.Addr(), shared[flow.server.Addr()].Interface) {
			gone = append(gone, spec.Flow{Protocol: spec.TCP, Client: flow.client, Server: flow.server})
		}
	}
	return t.Remove(gone)
}

// CanReset returns an UnsupportedError if the kernel cannot end connections. It asks the kernel to end
// one that cannot exist, from port 0 to port 0.
func (t *Table) CanReset() error {
	err := t.ns.Do(func() error { _, err := sockets.Destroy(slices.Values([]sockets.ID{{}})); return err })
	if errors.Is(err, unix.EOPNOTSUPP) {
		return cannotReset(err)
	}
	return err
}

func cannotReset(err error) error {
	return &spec.UnsupportedError{Feature: "resetting connections", Needs: "Linux 4.5 with CONFIG_INET_DIAG_DESTROY", Err: err}
}

// translations has the TCP connections of which a firewall changed an address or a port. It leads
// from the socket's tuple to the client's.
type translations map[tuple]tuple

func (t translations) note(e entry) {
	if e.protocol == unix.IPPROTO_TCP && e.socket() != e.original {
		t[e.socket()] = e.original
	}
}

// flowOf is a socket's tuple as its client sees it.
func (t translations) flowOf(local tuple) tuple {
	if flow, changed := t[local]; changed {
		return flow
	}
	return local
}

// end ends those sockets that are in the buckets, which are by service name.
func (t *Table) end(all []sockets.ID, shared addresses, translated translations, buckets map[string]hashmode.Set) (ended int, err error) {
	if len(all) == 0 {
		return 0, nil
	}
	local := t.localClients()
	return t.destroy(all, translated, func(_ sockets.ID, flow tuple) bool {
		service, bucket, ours := shared.bucketOf(unix.IPPROTO_TCP, flow)
		return ours && buckets[service].Has(bucket) && !local.has(flow.client.Addr(), shared[flow.server.Addr()].Interface)
	})
}

// destroy ends the sockets that are chosen, and counts them. flow is a socket's tuple as its client sees it.
func (t *Table) destroy(all []sockets.ID, translated translations, chosen func(s sockets.ID, flow tuple) bool) (ended int, err error) {
	err = t.ns.Do(func() (err error) {
		ended, err = sockets.Destroy(func(yield func(sockets.ID) bool) {
			for _, s := range all {
				if chosen(s, translated.flowOf(endsByID(s))) && !yield(s) {
					return
				}
			}
		})
		return err
	})
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return ended, cannotReset(err)
	case err != nil:
		return ended, fmt.Errorf("reset connections: %w", err)
	}
	return ended, nil
}
