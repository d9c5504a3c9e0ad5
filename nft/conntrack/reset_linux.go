package conntrack

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// Reset ends the TCP connections that this node has in some buckets, and counts them by service. The client
// gets a reset at once, even if it only waits for a reply; the server gets an error. Connections stay if no other node
// hears their client. services must be all services of the node. The error is an UnsupportedError if the kernel cannot
// end connections.
//
// It lists the sockets once, and conntrack once for all services with several active nodes.
func (t *Table) Reset(services []spec.Service, buckets map[string]hashmode.Set) (map[string]int, error) {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	open, err := t.sockets(sockets.Open)
	if err != nil {
		return nil, err
	}
	ended := map[string]int{}
	var shared []spec.Service
	var failed []error
	for _, s := range services {
		switch _, asked := buckets[s.Name]; {
		case !asked:
		case s.Single:
			ended[s.Name], err = t.resetSingle(s, open)
			failed = append(failed, err)
		default:
			shared = append(shared, s)
		}
	}
	if len(shared) == 0 {
		return ended, errors.Join(failed...)
	}
	counts, err := t.resetShared(shared, vips, buckets, open)
	maps.Copy(ended, counts)
	return ended, errors.Join(append(failed, err)...)
}

// resetShared is Reset for services with several active nodes. It looks at each connection once.
func (t *Table) resetShared(services []spec.Service, vips addresses, buckets map[string]hashmode.Set, open []sockets.ID) (map[string]int, error) {
	var to []netip.Addr
	for _, s := range services {
		to = append(to, s.Address)
	}
	translated, err := t.openTranslations(to...) // after the sockets, so that it has all of them
	if err != nil {
		return nil, err
	}
	given := t.inBuckets(vips, buckets)
	local, forwarded := map[string][]sockets.ID{}, map[string][]natFlow{}
	for _, s := range open {
		if flow := translated.flowOf(tupleByID(s)); given(flow) {
			service, _, _ := vips.bucketOf(unix.IPPROTO_TCP, flow)
			local[service] = append(local[service], s)
		}
	}
	for _, flow := range translated.natFlows(open, given) {
		service, _, _ := vips.bucketOf(unix.IPPROTO_TCP, flow.atClient.tuple())
		forwarded[service] = append(forwarded[service], flow)
	}
	ended := map[string]int{}
	var failed []error
	for _, s := range services {
		ended[s.Name], err = t.destroyAll(slices.Values(local[s.Name]))
		failed = append(failed, err)
	}
	for _, s := range services { // last, because these resets take far longer
		aborted, err := t.abort(forwarded[s.Name], s.Interface, probeBothEnds)
		ended[s.Name] += aborted
		failed = append(failed, err)
	}
	return ended, cmp.Or(failed...) // the services mostly fail for the same reason
}

func named(services []spec.Service, name string) (spec.Service, bool) {
	i := slices.IndexFunc(services, func(s spec.Service) bool { return s.Name == name })
	if i < 0 {
		return spec.Service{}, false
	}
	return services[i], true
}

// openTranslations returns the translations of the open connections to some addresses, before or after their translation.
func (t *Table) openTranslations(to ...netip.Addr) (translations, error) {
	wanted := map[netip.Addr]bool{}
	for _, address := range to {
		wanted[address] = true
	}
	translated := translations{}
	err := t.list(func(e entry, _ []byte) {
		concerned := wanted[e.original.server.Addr()] || wanted[e.socket().server.Addr()]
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
	return t.destroyAll(func(yield func(sockets.ID) bool) {
		for _, s := range all {
			if chosen(s, translated.flowOf(tupleByID(s))) && !yield(s) {
				return
			}
		}
	})
}

// destroyAll ends sockets, and counts them.
func (t *Table) destroyAll(all iter.Seq[sockets.ID]) (ended int, err error) {
	err = t.ns.Do(func() (err error) {
		ended, err = sockets.Destroy(all)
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
