package handoff

import (
	"context"
	"maps"
	"slices"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// idleMover hands over this node's buckets of services with `move_when: idle`, whose buckets move only while they have
// no flows (P32). The leader cannot know when that is. So the owner makes the same plan as the leader would, for its
// idle buckets alone.
type idleMover struct {
	*shared
	progress *progress
	limits   *drainLimits
}

// run hands over buckets until ctx ends. It counts flows only while this node has buckets to give.
func (m *idleMover) run(ctx context.Context) error {
	changed, cancel := m.Store.Changed()
	defer cancel()
	var again <-chan time.Time
	var restUntil time.Time
	var settled, counted uint64 // epochs: in which this node has nothing to give, and of the last count
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			if again != nil && m.Store.State().Epoch == counted {
				continue
			}
		case <-again:
		}
		again = nil
		st := m.Store.State()
		if st.Epoch == settled || len(idleMoves(st, m.Node, nil)) == 0 {
			settled = st.Epoch
			continue
		}
		if !protocol.Pause(ctx, time.Until(restUntil)) {
			return nil
		}
		began := time.Now()
		counted = st.Epoch
		busy, err := m.busy(st)
		restUntil = time.Now().Add(restAfter(time.Since(began)))
		if err != nil {
			m.repeats.Warn(m.Log, "cannot count connections: with move_when: idle, clients move only when `drain` is over", "error", err)
		}
		m.handOver(ctx, st, busy)
		again = time.After(drainPoll)
	}
}

// idleMoves plans the moves of a node's buckets in all services in which it decides about them. The busy buckets stay.
func idleMoves(st *cluster.State, node string, busy bucketSets) []cluster.Move {
	view, stay := *st, bucketSets{}
	view.Services = map[string]cluster.Service{}
	for name, v := range st.Services {
		if st.MovesWhenIdle(name, node) {
			v.MoveWhen = "" // the plan would leave all buckets where they are
			view.Services[name] = v
			stay[name] = busy[name].Union(v.Map.Where(v.Map.Buckets(), func(slot cluster.Slot) bool { return slot.Owner != node }))
		}
	}
	var moves []cluster.Move
	for _, move := range plan.Plan(&view, stay, plan.MoveBudget{Even: true}) {
		// The plan also deals out buckets without a living owner. That is the leader's job.
		if buckets := bucketsOf(move).Minus(stay[move.Service]); move.To != node && !buckets.Empty() {
			move.Buckets = buckets.String()
			moves = append(moves, move)
		}
	}
	return moves
}

func bucketsOf(move cluster.Move) hashmode.Set {
	buckets, _ := hashmode.ParseSet(move.Buckets, hashmode.MaxBuckets) // the plan wrote the text
	return buckets
}

// busy are the buckets in which this node has flows, and whose drain time is not over. If it cannot count
// them, it has flows in all.
func (m *idleMover) busy(st *cluster.State) (bucketSets, error) {
	flows, err := m.Kernel.Flows(m.byMap(st).Services)
	busy, now := bucketSets{}, time.Now()
	for name, v := range st.Services {
		buckets := busyIn(flows[name], true)
		if err != nil {
			buckets = v.Map.Buckets()
		}
		busy.add(name, buckets.Minus(m.limits.expired(v, now)))
	}
	return busy, err
}

// handOver moves what the plan wants to move of the buckets that were idle in a state.
//
// A client may connect after the count, until the kernel has closed the bucket. So the node counts once more before it
// releases the buckets, and takes back the buckets with flows. The new owner queues SYNs meanwhile, and has opened
// nothing.
func (m *idleMover) handOver(ctx context.Context, counted *cluster.State, busy bucketSets) {
	st, opened := m.Store.State(), m.openBuckets()
	for name, v := range st.Services {
		if v.Remapped != counted.Services[name].Remapped { // the count was made with another hash
			return
		}
		busy.add(name, v.Map.Buckets().Minus(opened.of(v, opened.open))) // its last move is not complete (P15)
	}
	moves := idleMoves(st, m.Node, busy)
	if len(moves) == 0 {
		return
	}
	given := bucketSets{}
	for _, move := range moves {
		given.add(move.Service, bucketsOf(move))
	}
	release := m.progress.withhold(st.Epoch, given)
	defer release()
	m.Log.Debug("handing over idle buckets", "epoch", st.Epoch, "moves", moves)
	committed := m.commit(ctx, cluster.Command{HandOver: &cluster.HandOver{Node: m.Node, Epoch: st.Epoch, Moves: moves}})
	if !committed {
		return
	}
	// New owners drop what they have queued for longer. If a node or the leader is that slow, it is
	// better to release the buckets unchecked.
	ctx, cancel := context.WithTimeout(ctx, queueLimit+m.Timing.Lease)
	defer cancel()
	closed := m.await(ctx, func() bool { return m.closed(given) })
	if !closed {
		return
	}
	if err := m.Kernel.Barrier(); err == nil {
		m.takeBack(ctx, given)
	}
}

// closed reports whether the kernel opens no flow in any of the buckets.
func (m *idleMover) closed(buckets bucketSets) bool {
	opened := m.openBuckets()
	for service, some := range buckets {
		if !some.Intersect(opened.open[service]).Empty() {
			return false
		}
	}
	return true
}

// takeBack takes back the closed buckets that have flows after all. It returns when their new owners have given them
// up, because those nodes would open them as soon as this node releases anything.
func (m *idleMover) takeBack(ctx context.Context, given bucketSets) {
	st := m.Store.State()
	busy, err := m.busy(st)
	if err != nil {
		return
	}
	// No node opens these buckets meanwhile, and their clients must not wait for a disk.
	soon, cancel := context.WithTimeout(ctx, m.Timing.Lease)
	defer cancel()
	committed := map[cluster.TakeBack]hashmode.Set{}
	for _, service := range slices.Sorted(maps.Keys(given)) {
		for since, buckets := range byMove(st.Services[service].Map, given[service].Intersect(busy[service])) {
			m.Log.Debug("taking back buckets in which a client has just connected", "service", service, "buckets", buckets.String())
			c := cluster.TakeBack{Node: m.Node, Service: service, Buckets: buckets.String(), Since: since}
			done := m.commit(soon, cluster.Command{TakeBack: &c})
			if done {
				committed[c] = buckets
			}
		}
	}
	m.await(ctx, func() bool { return !onTheirWayBack(m.Store.State(), m.Board.All(), committed) })
}

// onTheirWayBack reports whether a bucket that was taken back has yet to return to this node, or to be released by the
// other node. A committed TakeBack may have had no effect, as after a failed check. Its buckets do not count, because
// the new owner's clients must not wait.
func onTheirWayBack(st *cluster.State, known protocol.ProgressOfAll, committed map[cluster.TakeBack]hashmode.Set) bool {
	for c, buckets := range committed {
		for run := range st.Services[c.Service].Map.Of(buckets) {
			logLags := c.AppliesTo(st, run.Slot)
			if logLags || roleOf(run.Slot, c.Node, known) == TakingOver {
				return true
			}
		}
	}
	return false
}

func (m *idleMover) await(ctx context.Context, done func() bool) bool {
	return protocol.Await(ctx, departingPoll, done)
}

// commit reports whether the leader has committed a command. If not, the next round tries again.
func (m *idleMover) commit(ctx context.Context, c cluster.Command) bool {
	ctx, cancel := context.WithTimeout(ctx, queueLimit+m.Timing.Lease)
	defer cancel()
	err := m.Leader.Execute(ctx, c)
	if err != nil {
		m.Log.Debug("move of idle buckets not committed", "error", err)
	}
	return err == nil
}
