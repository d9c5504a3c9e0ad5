package leader

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/internal/grid"
	"earshot/raftstore/cluster"
)

// voterManager gives votes to servers and takes them away, as the plan says, while this node leads.
type voterManager struct {
	store  Store
	timing protocol.Timing
	leases *leaseTable
	beats  *heartbeats
	log    *slog.Logger
	wake   chan struct{} // a change may be due

	// changing holds a value during a change. It is no mutex, because a node that stops cannot wait long for it.
	changing chan struct{}
	leaving  atomic.Bool // this node stops, and changes no votes any more
	// absent says since when a server, by its id, has been dead or without a node. It is kept while
	// others lead, too, so that an election does not begin the wait anew.
	absent map[string]time.Time
}

// voterInterval is the time between two looks at the votes.
const voterInterval = time.Second

func (v *voterManager) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-v.wake:
		case <-time.After(grid.Near(v.interval())):
		}
		// Between two changes the number of voters may be even, so the second follows at once.
		changed := v.step(ctx, time.Now())
		if changed {
			v.step(ctx, time.Now())
		}
	}
}

// lockChanges waits until no change is under way. It reports false if ctx ends first.
func (v *voterManager) lockChanges(ctx context.Context) bool {
	select {
	case v.changing <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (v *voterManager) unlockChanges() { <-v.changing }

// interval is the time until the next look at the votes. Nodes that have just joined wait for their votes: until then
// the cluster does not outlive the failure of the voters.
func (v *voterManager) interval() time.Duration {
	servers := v.store.Servers()
	voters := len(cluster.Voters(servers))
	others := len(servers) - voters
	if v.store.Leadership().Self && voters < cluster.MaxVoters && (others > 1 || voters%2 == 0) {
		return v.timing.Renew
	}
	return voterInterval
}

// step makes one change, if one is due, and waits for its commit: Raft begins no other before that.
// It reports whether there was one.
func (v *voterManager) step(ctx context.Context, now time.Time) bool {
	locked := v.lockChanges(ctx)
	if !locked {
		return false
	}
	defer v.unlockChanges()
	servers := v.store.Servers()
	all := v.assess(now, servers)
	// A leader that is not ready may not know which nodes have come back.
	if lead := v.store.Leadership(); !lead.Self || !v.leases.readyIn(lead.Term) || v.leaving.Load() {
		return false
	}
	change, server := plan.NextVoterChange(all, v.store.ServerID())
	if change == plan.NoChange {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, max(2*v.timing.Lease, voterInterval))
	defer cancel()
	if err := v.commit(ctx, change, server.ID, servers); err != nil {
		v.log.Debug("change of the voters not committed", "change", change, "node", server.Node, "server", server.ID, "error", err)
		return false
	}
	v.log.Debug("changed the voters", "change", change, "node", server.Node, "server", server.ID)
	switch {
	case server.Node == "":
	case change == plan.Promote:
		v.log.Info(server.Node + " counts for the quorum")
	case change == plan.Demote:
		v.log.Info(server.Node + " does not count for the quorum any more")
	}
	return true
}

func (v *voterManager) commit(ctx context.Context, change plan.VoterChange, id string, servers []cluster.Server) error {
	switch change {
	case plan.Remove:
		return v.store.Expel(ctx, id)
	case plan.HandOver:
		return v.store.Transfer(ctx)
	case plan.Promote, plan.Demote:
		if i := slices.IndexFunc(servers, func(s cluster.Server) bool { return s.ID == id }); i >= 0 {
			return v.store.Vote(ctx, servers[i], change == plan.Promote)
		}
	}
	return nil
}

// assess puts together what the plan has to know of each server.
func (v *voterManager) assess(now time.Time, servers []cluster.Server) []plan.Server {
	st := v.store.State()
	follows := v.leases.nodesInSync(now, st)
	nodes := map[string]cluster.Node{}
	for _, n := range st.Nodes {
		nodes[n.ServerID] = n
	}
	var all []plan.Server
	absent := map[string]time.Time{}
	for _, s := range servers {
		n, known := nodes[s.ID]
		p := plan.Server{ID: s.ID, Node: n.Name, Voter: s.Voter}
		// A node that was taken out and is then dead is not expected back soon. The next node may be switched off right
		// after it, so its vote moves at once. A node that restarts keeps its vote: the cluster must not get weaker by
		// an upgrade. With two nodes there is only one vote anyway.
		p.Out = n.Out && len(st.Nodes) > 2
		self := s.ID == v.store.ServerID()
		p.Alive = known && (!n.Failed || self) // the leader keeps its vote
		p.Ready = p.Alive && follows[n.Name]
		if self && v.leases.disksSlow(now, st) {
			p.Out = false // an election would outlast the leases
		}
		if !p.Alive {
			since, before := v.absent[s.ID]
			if !before {
				since = now
			}
			absent[s.ID] = since
			// A node whose Raft still replies has only lost its lease, and its vote still helps.
			switchedOff := p.Out && !v.beats.repliedSince(s.ID, now.Add(-v.timing.Lease/2))
			// VoterGone is also long enough for a join of the server, which may be under way.
			p.Gone = switchedOff || now.Sub(since) >= v.timing.VoterGone()
		}
		all = append(all, p)
	}
	v.absent = absent
	return all
}

// nodesInSync reports, by name, which nodes have a lease and follow the state.
func (t *leaseTable) nodesInSync(now time.Time, st *cluster.State) map[string]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]bool{}
	for n, e := range t.entries(st) {
		all[n.Name] = e.inSync(now, n)
	}
	return all
}
