package handoff

import (
	"errors"
	"reflect"
	"sync/atomic"
	"time"

	"earshot/coordinator/handoff/switchover"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/metrics"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// applier keeps the kernel at what the newest state demands. It is the only writer of maps, so that the kernel never
// goes back to an older map (P11). Its fields belong to the goroutine of run, except for the atomic fields.
type applier struct {
	*shared
	progress   *progress
	cleaner    *conntrackCleaner
	drains     *drainer
	graces     *graces
	newBuckets newBuckets
	departing  departing
	entries    entries
	announcer  *announcer
	wakeQueue  chan struct{}
	roles      *switchover.Controller
	removals   *removals

	drifted   chan struct{} // another program changed our tables
	moved     chan struct{} // an interface, the stage of a switchover or a grace has changed
	claims    chan claim
	claimed   *cluster.State // the state by which the node claims; nil while it follows the map
	claimedAt time.Time

	moveWritten time.Time     // when buckets last changed in the kernel
	pause       time.Duration // before the next attempt, while the kernel refuses the rules
	inSync      bool          // the kernel has last, as far as this process knows
	last        spec.Ruleset  // the last ruleset, without the changes that install makes
	epoch       uint64        // of the state that last was made from
	opened      openBuckets   // what the kernel does

	unsupported map[string]string // why this node cannot serve a service, by name
	regained    bool              // such a service can be served again, which has to be announced

	writing    atomic.Int64              // how many buckets the kernel is changing
	writeBegan atomic.Pointer[time.Time] // nil unless the kernel is getting a new map
	slow       atomic.Bool               // the last write took long for its size
	takeovers  takeoverTimes
	installs   *metrics.Histogram
	trouble    protocol.Trouble

	// claimedLog is the end of the log when this process found a claim in the kernel, or 0. An older map would end the
	// flows in buckets that the node has got since (P11).
	claimedLog uint64
}

// fewServices take some milliseconds when their rules are read and compared.
const fewServices = 8

// errBehind: the kernel may still serve by a map that this node's log does not have yet.
var errBehind = errors.New("the kernel has a newer map than this node's log: waiting to catch up")

// apply brings the kernel to the newest state. It writes nothing until the log has caught up with
// the kernel's map (P11).
func (a *applier) apply() error {
	if a.claimed != nil {
		return a.applyClaim()
	}
	st := a.Store.State()
	replays := st.Index < min(a.claimedLog, a.Store.LastCommand()) // a leader may have cut the log
	if st.Index == 0 || replays {
		return nil
	}
	a.claimedLog = 0 // another history may have lower indexes
	if index := a.progress.applied.Load(); st.Index < index {
		return a.catchUp(index)
	}
	if a.opened.index > 0 && a.opened.open == nil {
		// An earlier process of this agent left it. It is read before the first write.
		open, err := a.Kernel.OpenBuckets(st.ServiceNames())
		if err != nil {
			return err
		}
		a.opened.open = open
	}
	a.opened.hadLease = a.opened.hadLease || a.Lease.Granted()
	return a.applyMap(st)
}

// applyMap computes the ruleset for a state, writes it if it differs, and reports the progress.
func (a *applier) applyMap(st *cluster.State) error {
	known, now := a.Board.All(), time.Now()
	protocol.Signal(a.wakeQueue) // a release may have come, for which packets wait
	if a.vipInterfaces.reloaded.Swap(false) || !a.inSync || st.Epoch != a.epoch {
		a.findInterfaces(st)
	}
	busy, done := a.departing.kept(st, a.departing.look(st, a.Node, known, a.opened, now))
	defer done()
	drained := desired(a.graces.withClaimed(st), a.Node, localFacts{
		progress: known, opened: a.opened, interfaces: a.ownInterfaces(), foundInterfaces: a.vipInterfaces.known(),
		macs: a.readMACs(st), alone: a.aloneMACs(), entry: a.entries.look(st, a.Node, known),
		fresh: a.newBuckets.look(st, a.Node, known, a.opened, now),
		busy:  busy,
	})
	drained, entered := a.overRoles(st, a.graces.withoutWaived(st, drained))
	ended, lost := a.drains.ends.of(st, a.Node)
	if lost.any() {
		a.cleaner.lose(drained, lost)
	}
	want := without(drained, ended)
	decidable := decidableIn(st, a.Node, known, a.opened, want)
	// A map with a new index is written even if it changes nothing else: a later process has to find the index that
	// this process has reported (P11). Only a command that changed nothing, such as a leader's proof that it can
	// commit, writes nothing: the older index stands for the same state.
	if a.inSync && st.Epoch == a.epoch {
		want.Index = a.last.Index
	}
	before, opened := a.last, a.opened
	defer a.writing.Store(0) // only after the report: with many buckets, the steps until then take time
	changes := !a.inSync || !reflect.DeepEqual(want, a.last)
	if changes {
		if err := a.write(st, drained, want); err != nil {
			return err
		}
		if before.Index != want.Index {
			a.installs.AddTime(time.Since(now))
		}
	}
	entered()
	a.roles.SettleClaims(st)
	a.opened.decidable = decidable // the news of a release alone changes no set
	a.publish(st, now)
	a.announcer.note(st, want) // before a lease may come, with which the node announces
	a.progress.mapApplied(st.Index)
	if changes {
		// The previous agent may have closed a bucket, and ended before its barrier had passed.
		inherited := before.Index == 0 && opened.index > 0
		a.progress.releasedUnder(st, releasedBy(st, a.Node, a.opened), inherited || opened.outdated(st) || closes(opened, a.opened))
	}
	a.drains.closed(ended)
	if newAddress(before, want) {
		a.announceAgain()
	}
	return nil
}

// write has the kernel take a ruleset, and conntrack forget the flows that it ends. drained is the same
// ruleset before any drain ended.
func (a *applier) write(st *cluster.State, drained, want spec.Ruleset) error {
	if a.last.Index == 0 {
		a.cleaner.begin(drained, a.inheritedFlows(st, drained))
	}
	if a.opened.index < st.Nodes[a.Node].Changed {
		a.cleaner.died(drained)
	}
	a.cleaner.await(want, a.Timing.Lease/4)
	changed := changedBuckets(a.inKernel(), want)
	a.writing.Store(int64(changed))
	if !a.inSync && len(want.Services) > fewServices { // the leader must not take a comparison for a hung agent
		a.writing.Store(int64(max(changed, ofAService*len(want.Services))))
	}
	if changed > 0 || len(want.Services) > fewServices {
		a.Work()
	}
	began := time.Now()
	if changed > 0 {
		a.writeBegan.Store(&began)
		defer a.writeBegan.Store(nil)
		a.moveWritten = began
	}
	if err := a.install(st, want); err != nil {
		return err
	}
	if changed == 0 { // it may have been a comparison, which reads all buckets
		for _, v := range st.Services {
			changed += v.Map.Len()
		}
	}
	a.slow.Store(time.Since(began) > protocol.SlowMap(a.Timing.Lease)+protocol.WriteTime(changed))
	a.cleaner.applied(drained)
	a.noteLosses(st, drained)
	next := openedBy(want)
	next.hadLease = a.opened.hadLease
	next.slots = a.opened.slotsIn(st, a.Node, want)
	a.opened = next
	a.last, a.epoch = want, st.Epoch
	a.inSync = true
	return nil
}

// inKernel is the last ruleset, or none if another program has removed the tables since. Then all is written anew.
func (a *applier) inKernel() spec.Ruleset {
	if a.inSync {
		return a.last
	}
	if _, found, err := a.Kernel.MapIndex(); err == nil && !found {
		return spec.Ruleset{}
	}
	return a.last
}

// inheritedFlows returns the buckets whose flows the kernel has served since the previous agent ended.
func (a *applier) inheritedFlows(st *cluster.State, first spec.Ruleset) bucketSets {
	served := bucketSets{}
	served.merge(a.opened.open)
	coming := openedBy(first).queued
	if coming.any() { // many buckets take long to read
		draining, _ := a.Kernel.DrainingBuckets(st.ServiceNames()) // after an error, their UDP flows may change the node
		served.merge(draining)
	}
	return served
}

// noteLosses finds the services in which another node has ended this node's grace (G4). Call it before a.last changes.
func (a *applier) noteLosses(st *cluster.State, drained spec.Ruleset) {
	self, had := st.Nodes[a.Node], setsOf(a.last, spec.Service.Concerned)
	inherited := a.last.Index == 0 && a.opened.index > 0
	diedSince := self.Failed || a.opened.index < self.Changed
	unknown := inherited && diedSince // nothing records which buckets the previous agent had
	for _, s := range drained.Services {
		if s.Grace && (unknown || !had[s.Name].Within(s.Concerned())) {
			a.drains.lost(s.Name)
		}
	}
}

// publish lets other goroutines see what the kernel does. began is when the applier began to work on the state.
func (a *applier) publish(st *cluster.State, began time.Time) {
	now := a.opened
	a.takeovers.note(st, a.published.Swap(&now), now, began)
}

// install writes a ruleset, with the changes of the successor, the fence, the guard and the removals. If the kernel
// refuses a single service, say for a missing interface, the map still counts as applied. The node serves nobody for
// that service, and the leader gives its buckets to other nodes.
func (a *applier) install(st *cluster.State, want spec.Ruleset) error {
	want, fenced := a.fence.over(st, a.Successor.Over(st, want))
	guarded, done := a.guard.over(want)
	guarded, closed := a.removals.over(st, a.last, guarded)
	err := a.Kernel.Apply(guarded)
	var partial *spec.PartialError
	if err != nil && !errors.As(err, &partial) {
		return err
	}
	done()
	fenced()
	closed()
	a.Successor.Follow(st, want, guarded.Guarded)
	unsupported := map[string]string{}
	if partial != nil {
		for service, why := range partial.Services {
			unsupported[service] = why.Error()
		}
	}
	for service := range a.unsupported {
		a.regained = a.regained || unsupported[service] == ""
	}
	a.unsupported = unsupported
	return nil
}

// catchUp returns errBehind until the log has the kernel's map. If the log ends before that map, the map is from a
// cluster that no longer exists. It is forgotten when no lease of that cluster runs any more.
func (a *applier) catchUp(index uint64) error {
	left, err := a.Kernel.LeaseLeft()
	if err != nil {
		return err
	}
	if left > 0 || a.Store.LastCommand() >= index {
		return errBehind
	}
	if err := a.Kernel.ForgetMapIndex(); err != nil {
		return err
	}
	a.Log.Warn("replacing nftables rules that were left by another cluster")
	a.progress.applied.Store(0)
	a.inSync, a.opened = false, openBuckets{}
	return a.apply()
}

// resync has the next apply read the kernel, and repair what differs.
func (a *applier) resync() {
	a.inSync = false
	a.Kernel.Resync()
}

// drift says that another program changed our tables in the kernel.
func (a *applier) drift() { protocol.Signal(a.drifted) }
