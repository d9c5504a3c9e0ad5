package handoff

import (
	"cmp"
	"context"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/segment"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// drainPoll is the time between two counts of the flows in draining buckets. A drain ends when two
// counts in a row, at least a second apart, find none: conntrack may not list a connection yet
// that was just accepted (P16).
const drainPoll = 1100 * time.Millisecond

// A drain without a limit may last for weeks. Its flows are counted less often as it gets older: after
// a tenth of its age, but at least once in slowestPoll.
const slowestPoll = 5 * time.Second

// drainer finds the end of this node's drains, and has the leader commit it.
type drainer struct {
	*shared
	progress *progress
	ends     *drainEnds
	limits   *drainLimits
	udp      *udpMover
	graces   *graces
	wake     chan struct{}
	// outages has when clients could last reach no node, by service; zero while that lasts. Only run uses it.
	outages map[string]time.Time
	doubts  map[string]doubt // by service; only run uses it

	mu    sync.Mutex
	cut   map[string]uint64 // connections that were reset, by service
	stale map[string]bool   // the services whose connections other nodes have reset; see lost
}

func newDrainer(s *shared, progress *progress, udp *udpMover, graces *graces, wake chan struct{}) *drainer {
	return &drainer{
		shared: s, progress: progress, udp: udp, graces: graces, wake: wake,
		ends: newDrainEnds(), limits: &drainLimits{node: s.Node}, cut: map[string]uint64{}, stale: map[string]bool{},
	}
}

// drain is what a drainer remembers of a bucket.
type drain struct {
	since   uint64    // the move that began it
	started time.Time // when this agent first saw it
	empty   int       // counts in a row that found no flow
	seen    uint64    // what the kernel had released at the first of these counts
}

// wakeUp has the drainer check at once whether a drain can end, or its end be committed.
func (d *drainer) wakeUp() { protocol.Signal(d.wake) }

// run watches until ctx ends.
func (d *drainer) run(ctx context.Context) error {
	ticker := time.NewTicker(drainPoll)
	defer ticker.Stop()
	changed, cancel := d.Store.Changed()
	defer cancel()
	due := time.NewTimer(time.Hour)
	defer due.Stop()
	var memory bucketsBy[drain]
	var restUntil, relaxed time.Time
	var counted [2]uint64 // the epoch and the released map of the last count
	poll := ticker.C
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			d.follow()
			if poll == nil {
				ticker.Reset(drainPoll) // an old tick would look like a slow count
				poll = ticker.C
			}
		case <-d.wake:
			d.follow()
		case <-due.C:
		case began := <-poll:
			d.follow()
			now := [2]uint64{d.Store.State().Epoch, d.progress.own().Released}
			if began.Before(restUntil) {
				d.giveUp(true)
			} else if d.limits.any() || now != counted || !began.Before(relaxed) {
				counted = now
				d.resetIdle()
				memory = d.count(memory)
				relaxed = began.Add(pollAfter(memory, began))
				restUntil = time.Now().Add(restAfter(time.Since(began)))
				if memory == nil {
					poll = nil // a drain begins with a new map, and an idle agent sleeps
				}
			}
		}
		d.settleDoubts(ctx)
		next := d.finish(ctx)
		if !next.IsZero() {
			due.Reset(time.Until(next))
		}
		staleLeft := d.dropStale()
		if staleLeft {
			due.Reset(gracePoll)
		}
	}
}

// pollAfter is how long drains without a limit need no count.
func pollAfter(memory bucketsBy[drain], now time.Time) time.Duration {
	if len(memory) == 0 {
		return 0 // no bucket is released yet
	}
	after := slowestPoll
	for one := range memory {
		if one.empty > 0 {
			return 0
		}
		after = min(after, now.Sub(one.started)/10)
	}
	return after
}

// follow acts on a new state or release, as far as that needs no count.
func (d *drainer) follow() {
	if d.progress.own().Released > 0 { // the log has caught up with the kernel
		d.limits.follow(d.Store.State(), time.Now())
	}
	d.limits.followFailures(d.servicesToLeave(d.Store.State(), time.Now()), time.Now())
	d.followOutages(d.Store.State())
	d.noteDoubts(d.Store.State())
	d.giveUp(false)
	d.udp.wakeUp()
}

// flowsLost reports that the node's flows of a service are lost, so its drains need not wait for
// them. The operator says so (earshot out --now), or the service's on_fail, or no packet of the
// flows reaches this node.
func (d *drainer) flowsLost(st *cluster.State, service string) bool {
	v := st.Services[service]
	cutByCheck := v.OnFail == cluster.OnFailCut && d.serverFails(st, service)
	unreachable := d.Readiness.FlowsLost(service) && !d.mayBeRepaired(service) && !d.awaitsOthers(v)
	return st.Nodes[d.Node].Cut || cutByCheck || unreachable
}

// serverFails reports that on_fail decides about the node's flows. The log has only one cause for each service, which
// may hide a failed check. So the node's own readiness is asked, too.
func (s *shared) serverFails(st *cluster.State, service string) bool {
	return st.Nodes[s.Node].Cause(service).Row().Fault && s.Readiness.FlowsAre(service, cause.OnFail)
}

// mayBeRepaired reports that the node counts as unreachable, but has released buckets only a moment ago. If its port
// was repaired just before, they have new connections, and the segment test is about to say so (N8).
func (d *drainer) mayBeRepaired(service string) bool {
	since, released := d.Readiness.UnreachableSince(service), d.progress.lastRelease()
	return !since.IsZero() && time.Since(released) < segment.RepairTime(d.Timing.Lease, released.Sub(since))
}

// awaitsOthers reports that the node is unreachable, and that its peers have been so within the grace. A switch may have
// taken all carriers, and the grace counts only the time in which clients could reach another node (G3).
func (d *drainer) awaitsOthers(v cluster.Service) bool {
	outage, known := d.outages[v.Name]
	lately := known && (outage.IsZero() || time.Since(outage) < v.FlowGrace())
	return (lately || d.isolated(v.Name)) && v.FlowGrace() > 0 && d.Readiness.Unreachable(v.Name)
}

// followOutages notes the services that no node can be reached for, and when that ends.
func (d *drainer) followOutages(st *cluster.State) {
	before := d.outages
	d.outages = map[string]time.Time{}
	for name := range st.Services {
		reachable := false
		for _, n := range st.Nodes {
			reachable = reachable || n.In() && n.Cause(name).Row().Flows != cause.Lost
		}
		ended, known := before[name]
		switch {
		case !reachable:
			d.outages[name] = time.Time{}
		case known:
			d.outages[name] = cmp.Or(ended, time.Now())
		}
	}
}

// giveUp ends, without a count, the drains whose flows are lost or whose `drain` is 0. While the drainer rests from a
// slow count, it also ends the drains that have reached their limit.
func (d *drainer) giveUp(resting bool) {
	st := d.Store.State()
	for name, v := range st.Services {
		lost := d.flowsLost(st, name)
		needsCount := !lost && v.Drain > 0 && !resting
		if v.OneActive() || needsCount { // package switchover ends the drain of a service with one active node
			continue
		}
		ending := shareOf(v.Map, d.Node, nil)[Draining]
		if !lost {
			ending = ending.Intersect(d.limits.expired(v, time.Now()))
		}
		d.cutShort(v, ending)
	}
}

// cutShort ends the drains of released buckets, and resets their connections.
func (d *drainer) cutShort(v cluster.Service, ending hashmode.Set) {
	if ending.Empty() {
		return
	}
	released := d.progress.own().Released
	due := d.askedUntil()
	for moved, buckets := range byMove(v.Map, ending) {
		if moved <= released {
			d.ends.add(v, buckets, drainEnd{seen: released, due: due, open: true})
		}
	}
}

// askedUntil is until when new owners may ask about queued SYNs, if nothing more is released. If nobody could be asked,
// they would drop such a SYN, and its client would wait for a second. So no end of a drain is committed before.
func (d *drainer) askedUntil() time.Time {
	return d.progress.lastRelease().Add(d.Timing.FlowOwnerAskedFor(d.Store.State()))
}

// count counts flows once and ends the drains that are over. It returns nil if no bucket drains.
func (d *drainer) count(memory bucketsBy[drain]) bucketsBy[drain] {
	st, released := d.Store.State(), d.progress.own().Released
	rs := d.byMap(st)
	if d.graces.beyondMap() { // a claim opens flows in buckets that the map has as draining
		return bucketsBy[drain]{}
	}
	var next bucketsBy[drain]
	if !st.Nodes[d.Node].Failed && setsOf(rs, func(s spec.Service) hashmode.Set { return s.Draining }).any() {
		next = bucketsBy[drain]{}
		flows, err := d.Kernel.Flows(rs.Services)
		if err != nil {
			d.repeats.Warn(d.Log, "cannot count connections: drains last until their time limit", "error", err)
			flows = nil
		}
		now, due := time.Now(), d.askedUntil()
		for _, s := range rs.Services {
			v := st.Services[s.Name]
			busy := s.Draining
			if flows != nil {
				busy = busyIn(flows[s.Name], rs.QueuePackets)
			}
			if hasOtherFlows(flows[s.Name], s.Draining) {
				d.udp.flowsFound()
			}
			for moved, given := range byMove(v.Map, s.Draining) {
				if moved > released {
					continue
				}
				for was, buckets := range memory.parts(s.Name, given) {
					next.put(was.counted(now, released, moved, true), s.Name, buckets.Minus(busy))
					next.put(was.counted(now, released, moved, false), s.Name, buckets.Intersect(busy))
				}
			}
		}
		for one, sets := range next {
			for service, buckets := range sets {
				v := st.Services[service]
				if one.empty < 2 {
					buckets = buckets.Intersect(d.limits.expired(v, now))
				}
				d.ends.add(v, buckets, drainEnd{seen: one.seen, due: due, open: one.empty < 2})
			}
		}
	}
	return next
}

// counted is what is remembered after one more count.
func (d drain) counted(now time.Time, released, since uint64, empty bool) drain {
	if d.started.IsZero() || d.since != since {
		d = drain{since: since, started: now}
	}
	if !empty || d.empty == 0 {
		d.empty = 0
		d.seen = released
	}
	if empty {
		d.empty++
	}
	return d
}

// busyIn are the buckets with flows for which a drain waits. Where packets cannot be queued, protocols
// without a SYN do not drain (P19), and their flows do not count.
func busyIn(flows map[hashmode.Bucket]spec.FlowCount, queues bool) (busy hashmode.Set) {
	for b, n := range flows {
		if n.Active+n.Closing > 0 || queues && n.Other > 0 {
			busy.Add(b)
		}
	}
	return busy
}

// hasOtherFlows reports whether one of the buckets has a flow that is not TCP.
func hasOtherFlows(flows map[hashmode.Bucket]spec.FlowCount, buckets hashmode.Set) bool {
	for b, n := range flows {
		if n.Other > 0 && buckets.Has(b) {
			return true
		}
	}
	return false
}
