package conntrack

import (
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
	shared, err := spec.ByAddress(services)
	if err != nil {
		return nil, err
	}
	counts := map[string]map[hashmode.Bucket]spec.FlowCount{}
	for _, s := range services {
		counts[s.Name] = map[hashmode.Bucket]spec.FlowCount{}
	}
	count := func(protocol uint8, flow tuple, one spec.FlowCount) {
		if service, bucket, ok := addresses(shared).bucketOf(protocol, flow); ok && one != (spec.FlowCount{}) {
			counts[service][bucket] = counts[service][bucket].Add(one)
		}
	}
	err = t.eachConnection(shared, sockets.Query{States: sockets.Open},
		func(e entry) {
			count(e.protocol, addresses(shared).fromClient(e), spec.FlowCount{Other: 1, Oldest: e.began})
		},
		func(flow tuple, listed listing, s sockets.Connection) {
			count(unix.IPPROTO_TCP, flow, countOf(listed, s.State))
		})
	if err != nil {
		return nil, err
	}
	return counts, nil
}

// countOf is what a TCP connection counts. The socket of a half-closed one outlives its entry (rule P16).
func countOf(listed listing, socket sockets.States) (one spec.FlowCount) {
	switch state := listed.state; {
	case state >= stateEstablished && !listed.forwarded && socket == 0:
		return one // it has ended: a late segment made conntrack list it again, for days
	case state == stateFinWait || state == stateCloseWait || state == stateLastAck, state == 0 && socket&sockets.Closing != 0:
		one.Closing = 1
	case state != 0, socket&(sockets.Established|sockets.HalfOpen) != 0:
		one.Active = 1
	}
	if listed.began != 0 {
		one.Oldest = time.Unix(0, listed.began)
	}
	return one
}
