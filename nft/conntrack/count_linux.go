package conntrack

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// Count returns the number of flows that this node has, by service and bucket. It counts what
// conntrack lists, and TCP sockets that conntrack does not list any more. A flow counts for the
// service that decides about its packets.
func (t *Table) Count(services []spec.Service) (map[string]map[hashmode.Bucket]spec.FlowCount, error) {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	counts := map[string]map[hashmode.Bucket]spec.FlowCount{}
	draining := map[string]hashmode.Set{}
	for _, s := range services {
		draining[s.Name] = s.Draining
		counts[s.Name] = map[hashmode.Bucket]spec.FlowCount{}
	}
	count := func(protocol uint8, flow tuple, one spec.FlowCount) {
		if service, bucket, ok := addresses(vips).bucketOf(protocol, flow); ok && one != (spec.FlowCount{}) {
			counts[service][bucket] = counts[service][bucket].Add(one)
		}
	}
	// Local clients open new flows in a draining bucket, too, so their datagrams would keep it for ever. A bucket that
	// has another flow stays anyway, which saves the look-up of a route for each client.
	local := sync.OnceValue(t.localClients)
	onlyLocal := func(protocol uint8, flow tuple) bool {
		service, bucket, ours := addresses(vips).bucketOf(protocol, flow)
		wouldEnd := ours && draining[service].Has(bucket) && counts[service][bucket] == (spec.FlowCount{})
		return wouldEnd && local().has(flow.client.Addr(), vips[flow.server.Addr()].Interface)
	}
	err = t.eachConnection(vips, sockets.Query{States: sockets.Open},
		func(e entry) {
			flow := addresses(vips).fromClient(e)
			// A bridge with br_netfilter shows beacons to conntrack before the rules drop them, and they never end.
			isBeacon := e.protocol == spec.TestProtocol
			if !isBeacon && !onlyLocal(e.protocol, flow) {
				count(e.protocol, flow, spec.FlowCount{Other: 1, Oldest: e.began})
			}
		},
		func(flow tuple, listed trackedState, s sockets.Connection) {
			count(unix.IPPROTO_TCP, flow, countOf(listed, s.State))
		})
	if err != nil {
		return nil, err
	}
	return counts, nil
}

// countOf says how a TCP connection counts for the end of a drain (P16). The socket of a half-closed connection
// outlives its conntrack entry.
func countOf(listed trackedState, socket sockets.States) (one spec.FlowCount) {
	state := listed.state
	halfClosed := state == stateFinWait || state == stateCloseWait || state == stateLastAck
	switch {
	case state >= stateEstablished && !listed.forwarded && socket == 0:
		return one // it has ended: a late segment made conntrack list it again, for days
	case halfClosed, state == 0 && socket&sockets.Closing != 0:
		one.Closing = 1
	case state != 0, socket&(sockets.Established|sockets.HalfOpen) != 0:
		one.Active = 1
	}
	if listed.began != 0 {
		one.Oldest = time.Unix(0, listed.began)
	}
	return one
}
