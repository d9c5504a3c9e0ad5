package queue

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// Decide gives verdicts on queued packets. Only the first verdict on a packet counts. Without a lease
// all are dropped. If the node no longer owns, takes over or may take over the bucket, a Pass is an
// IfKnown. When Decide returns, conntrack knows the flows of the packets that passed.
func (q *Queue) Decide(decisions []spec.Decision) error {
	peerFlows, err := q.decide(decisions)
	for lasts, flows := range peerFlows {
		err = errors.Join(err, q.tables.AddPeerFlows(flows, lasts))
	}
	return err
}

func (q *Queue) decide(decisions []spec.Decision) (peerFlows map[time.Duration][]spec.Flow, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.socket == nil {
		return nil, nil
	}
	peerFlows = map[time.Duration][]spec.Flow{}
	leased := q.tables.Leased()
	var all []verdict
	var late []uint32 // packets of closed buckets
	var flows []spec.Flow
	for _, d := range decisions {
		w, ok := q.waiting[d.ID]
		if !ok {
			continue
		}
		delete(q.waiting, d.ID)
		b := q.buckets[w.service]
		accept := d.Verdict == spec.Pass && leased && b.opening.Has(w.bucket)
		switch {
		case d.Verdict == spec.PeerOwns && !w.opens:
			peerFlows[w.peerOwns] = append(peerFlows[w.peerOwns], w.flow)
		case !accept && (d.Verdict == spec.Pass || d.Verdict == spec.IfKnown) && leased && !w.opens && b.heard.Has(w.bucket):
			late, flows = append(late, uint32(d.ID)), append(flows, w.flow)
			continue
		}
		all = append(all, verdict{uint32(d.ID), accept})
	}
	known, err := q.known(flows)
	for i, id := range late {
		all = append(all, verdict{id, known[i]})
	}
	if sendErr := q.socket.send(all); sendErr != nil {
		err = errors.Join(err, fmt.Errorf("decide about queued packets: %w", sendErr))
	}
	return peerFlows, err
}

// known reports for each flow whether this node has it. After an error it has none.
func (q *Queue) known(flows []spec.Flow) ([]bool, error) {
	if len(flows) == 0 {
		return nil, nil
	}
	known, err := q.hasFlows(flows)
	if err != nil {
		known = make([]bool, len(flows))
	}
	return known, err
}

// Follow runs write, which brings a ruleset into the kernel. Buckets that the ruleset takes away
// close for verdicts before that, and buckets that it adds open after that. So no verdict opens a
// flow in a bucket that the node has given away.
func (q *Queue) Follow(rs spec.Ruleset, write func() error) error {
	q.narrow(rs)
	if err := write(); err != nil {
		return err
	}
	q.widen(rs)
	return nil
}

// FollowBuckets is Follow for a ruleset that changes only the buckets of some services.
func (q *Queue) FollowBuckets(services []spec.Service, write func() error) error {
	set := func(next func(spec.Service) buckets) {
		q.mu.Lock()
		defer q.mu.Unlock()
		for _, s := range services {
			q.buckets[s.Name] = next(s)
		}
	}
	set(func(s spec.Service) buckets { return q.buckets[s.Name].within(s) })
	if err := write(); err != nil {
		return err
	}
	set(bucketsOf)
	return nil
}

func (q *Queue) narrow(rs spec.Ruleset) {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := map[string]buckets{}
	for _, s := range rs.Services {
		if q.sameBuckets(rs, s.Address) {
			next[s.Name] = q.buckets[s.Name].within(s)
		}
	}
	q.buckets = next
}

func (q *Queue) widen(rs spec.Ruleset) {
	shared, err := spec.ByAddress(rs.Services)
	if err != nil {
		return // no kernel takes such a ruleset
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropWaiting(func(w waiting) bool { return !q.sameBuckets(rs, w.flow.Server.Addr()) })
	q.buckets = map[string]buckets{}
	q.byAddr = shared
	for _, s := range rs.Services {
		q.buckets[s.Name] = bucketsOf(s)
	}
}

// buckets holds the buckets of a service in which verdicts let packets in.
type buckets struct {
	opening hashmode.Set // flows may begin here
	heard   hashmode.Set // this node may have flows
}

func bucketsOf(s spec.Service) buckets { return buckets{s.Opening(), s.Concerned().Minus(s.Fenced)} }

// within returns the buckets that are still the service's.
func (b buckets) within(s spec.Service) buckets {
	part := func(set, limit hashmode.Set) hashmode.Set {
		if set.Within(limit) { // as mostly
			return set
		}
		return set.Intersect(limit)
	}
	return buckets{part(b.opening, s.Opening()), part(b.heard, s.Concerned().Minus(s.Fenced))}
}

// sameBuckets reports whether packets to an address come into the same buckets under a ruleset as
// before. Otherwise the numbers of the buckets mean other packets.
func (q *Queue) sameBuckets(rs spec.Ruleset, addr netip.Addr) bool {
	var next []spec.Service
	for _, s := range rs.Services {
		if s.Address == addr {
			next = append(next, s)
		}
	}
	ordered, _ := spec.ByAddress(next) // no kernel takes a ruleset with an error
	return slices.EqualFunc(q.byAddr[addr].Services, ordered[addr].Services, func(a, b spec.Service) bool {
		return a.Name == b.Name && a.Hash == b.Hash && slices.Equal(a.Ports, b.Ports)
	})
}
