package conntrack

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// Reset ends the TCP connections that this node has in some buckets of a service, and returns their number. The client
// gets a reset at once, even if it only waits for a reply; the server gets an error. Connections stay if no other node
// hears their client. services must be all services of the node. The error is an UnsupportedError if the kernel cannot
// end connections.
func (t *Table) Reset(services []spec.Service, service string, buckets hashmode.Set) (int, error) {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return 0, err
	}
	open, err := t.sockets(sockets.Open)
	if err != nil {
		return 0, err
	}
	s, known := named(services, service)
	if !known {
		return 0, nil
	}
	if s.Single {
		return t.resetSingle(s, open)
	}
	translated, err := t.openTranslations(s.Address) // after the sockets, so that it has all of them
	if err != nil {
		return 0, err
	}
	given := t.inBuckets(vips, map[string]hashmode.Set{service: buckets})
	destroyed, err := t.destroy(open, translated, func(_ sockets.ID, flow tuple) bool { return given(flow) })
	aborted, abortErr := t.abort(translated.natFlows(open, given), s.Interface, probeBothEnds)
	return destroyed + aborted, errors.Join(err, abortErr)
}

func named(services []spec.Service, name string) (spec.Service, bool) {
	i := slices.IndexFunc(services, func(s spec.Service) bool { return s.Name == name })
	if i < 0 {
		return spec.Service{}, false
	}
	return services[i], true
}

// openTranslations returns the translations of the open connections to an address, before or after their translation.
func (t *Table) openTranslations(to netip.Addr) (translations, error) {
	translated := translations{}
	err := t.list(func(e entry, _ []byte) {
		concerned := e.original.server.Addr() == to || e.socket().server.Addr() == to
		if concerned && !e.ended() {
			translated.note(e)
		}
	})
	return translated, err
}

// CanReset returns an UnsupportedError if the kernel cannot end connections. It asks the kernel to end a connection
// that cannot exist, from port 0 to port 0.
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
type translations map[packedTuple]packedTuple

func (t translations) note(e entry) {
	if e.protocol == unix.IPPROTO_TCP && e.socket() != e.original {
		t[e.socket().pack()] = e.original.pack()
	}
}

// flowOf is a socket's tuple as its client sees it.
func (t translations) flowOf(local tuple) tuple {
	if flow, changed := t[local.pack()]; changed {
		return flow.tuple()
	}
	return local
}

// end ends those sockets that are in the buckets, which are by service name.
func (t *Table) end(all []sockets.ID, vips addresses, translated translations, buckets map[string]hashmode.Set) (ended int, err error) {
	if len(all) == 0 {
		return 0, nil
	}
	given := t.inBuckets(vips, buckets)
	return t.destroy(all, translated, func(_ sockets.ID, flow tuple) bool { return given(flow) })
}

// inBuckets returns a test for the connections in the buckets whose clients other nodes hear, too.
func (t *Table) inBuckets(vips addresses, buckets map[string]hashmode.Set) func(flow tuple) bool {
	local := t.localClients()
	return func(flow tuple) bool {
		service, bucket, ours := vips.bucketOf(unix.IPPROTO_TCP, flow)
		return ours && buckets[service].Has(bucket) && !local.has(flow.client.Addr(), vips[flow.server.Addr()].Interface)
	}
}

// destroy ends the sockets that are chosen, and counts them. flow is a socket's tuple as its client sees it.
func (t *Table) destroy(all []sockets.ID, translated translations, chosen func(s sockets.ID, flow tuple) bool) (ended int, err error) {
	err = t.ns.Do(func() (err error) {
		ended, err = sockets.Destroy(func(yield func(sockets.ID) bool) {
			for _, s := range all {
				if chosen(s, translated.flowOf(tupleByID(s))) && !yield(s) {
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
