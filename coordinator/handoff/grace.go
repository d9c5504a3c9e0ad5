package handoff

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// graces ends the drains of dead nodes, which cannot do that themselves (G3). A node that is declared dead stays in its
// buckets as a fenced former owner, so that nobody resets its TCP connections before the service's grace is over. Each
// owner decides about its own buckets: it hears the beacons on their network, and no election restarts its clock.
type graces struct {
	*shared
	wake    chan struct{}
	rewrite chan struct{} // wakes the applier
	began   time.Time

	mu     sync.Mutex
	silent map[string]silence  // by node
	claim  *cluster.State      // the state by which this node claims; nil if it does not
	ended  map[string][]string // by service, the peers whose grace has ended in a claim, until the log has that
	// waived has, by service, the peers whose grace has ended only for the clients that reach this node. The log never
	// gets that, so the peer keeps all other connections.
	waived map[string][]string
	// lastReset is when a grace was last among ended or waived.
	lastReset map[peerIn]time.Time
	// rejoined is the end of the last partition for which ended was cleared.
	rejoined time.Time
	// unlogged: the node has accepted connections in a claim, and the log may not say so (G6).
	unlogged bool
	// endsUntil is until when the log may still get the end of a drain from before that claim. Such an end would drop
	// the claim's connections.
	endsUntil time.Time
}

func newGraces(s *shared, rewrite chan struct{}) *graces {
	return &graces{shared: s, wake: newSignal(), rewrite: rewrite, began: time.Now(), lastReset: map[peerIn]time.Time{}}
}

// A silence begins when this node learns of a death, or claims.
type silence struct {
	died  uint64 // the index of the death; 0 in a claim
	since time.Time
}

// gracePoll is the time between two checks while a grace runs.
const gracePoll = 100 * time.Millisecond

// run works until ctx ends.
func (g *graces) run(ctx context.Context) error {
	changed, cancel := g.Store.Changed()
	defer cancel()
	var poll <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-g.wake:
		case <-poll:
		}
		due, waits := g.look()
		g.commitDue(ctx, due)
		poll = nil
		if waits {
			poll = time.After(gracePoll)
		}
		if len(due) > 0 { // the state here may lag behind the commit
			protocol.Pause(ctx, gracePoll)
		}
	}
}

// commitDue has the leader commit the result of look. The ends of graces come last, and in one request.
func (g *graces) commitDue(ctx context.Context, due []cluster.Command) {
	var ends []cluster.EndDrain
	for _, c := range due {
		if c.EndDrain != nil {
			ends = append(ends, *c.EndDrain)
			continue
		}
		committed := g.commit(ctx, c)
		if !committed {
			return
		}
	}
	g.commitEnds(ctx, ends)
}

// look returns the commands that are due, and whether more may become due without a change of the state.
func (g *graces) look() (due []cluster.Command, waits bool) {
	// A node without a lease or on guard may itself be the node that is cut off.
	leased := g.Lease.Left(time.Now()) > 0
	sure := leased && !g.guard.active()
	due = g.keepLastNodesFlows()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.followPartitions()
	waived := map[string][]string{}
	defer g.noteResets()
	defer g.setWaived(waived)
	if g.claim != nil {
		g.lookInClaim(sure, waived)
		return nil, true // a peer may be heard again
	}
	st := g.Store.State()
	g.noteDeaths(st)
	if g.unlogged {
		logIsCurrent := leased && !time.Now().Before(g.endsUntil)
		keep, next := keepFlows(st, g.Node)
		if next != st {
			due = append(due, keep)
		}
		// After `earshot out --now` each drain ends at once, so the node would ask for the next one for ever.
		dropsFlows := leased && st.Nodes[g.Node].Cut
		if dropsFlows || next == st && logIsCurrent {
			g.unlogged = false
		}
	}
	for name, v := range st.Services {
		fenced := fencedIn(v.Map, g.Node)
		if len(fenced) == 0 {
			delete(g.ended, name)
		}
		for node, buckets := range fenced {
			n, end := st.Nodes[node], cluster.EndDrain{Node: node, Service: name, Seen: st.Index}
			switch {
			case slices.Contains(g.ended[name], node), v.Grace <= 0: // no grace is left to wait for
			case n.Failed && (n.Cut || g.expired(v, n, g.CutOff) && sure):
				end.Died = n.Changed // the command does nothing if the node returns first
			default:
				if n.Failed && sure && g.expiredForAskers(v, n) {
					waived[name] = append(waived[name], node)
				}
				waits = waits || n.Failed
				continue
			}
			end.Buckets = buckets.String()
			due = append(due, cluster.Command{EndDrain: &end})
		}
	}
	return due, waits || g.unlogged || len(due) > 0
}

// noteDeaths keeps a silence for each failed node. The caller holds the lock.
func (g *graces) noteDeaths(st *cluster.State) {
	before := g.silent
	g.silent = map[string]silence{}
	for name, n := range st.Nodes {
		if !n.Failed {
			continue
		}
		g.silent[name] = before[name]
		if before[name].died != n.Changed {
			g.silent[name] = silence{n.Changed, time.Now()}
		}
	}
}

// expired reports whether a dead node's grace is over. A node that has only lost TCP to its peers still sends beacons,
// which renew the grace up to the drain time. They also report its stall: for how long nothing has reached its
// connections. A stall of one grace ends the grace. All times start again at cutOff, which may be nil.
//
// Call expired also while this node has no lease or is on guard: the call keeps the watch for clients running. The
// caller holds the lock.
func (g *graces) expired(v cluster.Service, n cluster.Node, cutOff func(service string) time.Time) bool {
	var stall time.Duration
	if g.Stalled != nil {
		stall = g.Stalled(n.ServerID, v.Name)
	}
	// cutOff comes second: the beacon that has reported the stall may have ended a partition.
	inReach := time.Since(timeOf(cutOff, v.Name))
	age := min(time.Since(g.silent[n.Name].since), inReach)
	stall = min(stall, inReach)
	if age < v.Grace { // a voter that receives nothing may have stalled for seconds before its death
		return stall >= v.Grace+time.Second
	}
	unheard := g.Heard == nil || time.Since(g.Heard(n.ServerID)) >= v.Grace
	return age >= v.Drain || unheard || stall >= v.Grace
}

// expiredForAskers reports that clients have asked this node for a grace, while the gateway is silent. It may have died
// with the peer. The caller holds the lock.
func (g *graces) expiredForAskers(v cluster.Service, n cluster.Node) bool {
	return g.Unasked != nil && g.expired(v, n, g.Unasked)
}

// setWaived has the rules follow a change. The caller holds the lock.
func (g *graces) setWaived(waived map[string][]string) {
	for _, peers := range waived {
		slices.Sort(peers)
	}
	if !maps.EqualFunc(g.waived, waived, slices.Equal) {
		protocol.Signal(g.rewrite)
	}
	g.waived = waived
}

// withoutWaived lets the kernel reset unknown connections in the buckets whose graces are all waived.
func (g *graces) withoutWaived(st *cluster.State, rs spec.Ruleset) spec.Ruleset {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, s := range rs.Services {
		waived := g.waived[s.Name]
		if len(waived) == 0 {
			continue
		}
		// The log may have a peer back before the next look ends its waiver.
		runs := func(peer string) bool { return !slices.Contains(waived, peer) || !st.Nodes[peer].Failed }
		rs.Services[i].Spared = st.Services[s.Name].Map.Where(s.Spared, func(slot cluster.Slot) bool {
			return slot.Owner != g.Node || slices.ContainsFunc(slot.Fenced, runs)
		})
	}
	return rs
}

// cutOff is Config.CutOff, or zero.
func (s *shared) cutOff(service string) time.Time { return timeOf(s.CutOff, service) }

func timeOf(optional func(service string) time.Time, service string) time.Time {
	if optional == nil {
		return time.Time{}
	}
	return optional(service)
}

// fencedIn groups the buckets of an owner by the nodes that are fenced there.
func fencedIn(m cluster.Map, owner string) map[string]hashmode.Set {
	all := map[string]hashmode.Set{}
	for run := range m.Runs() {
		if run.Owner != owner {
			continue
		}
		for _, node := range run.Fenced {
			some := all[node]
			some.AddRange(run.First, run.Last)
			all[node] = some
		}
	}
	return all
}
