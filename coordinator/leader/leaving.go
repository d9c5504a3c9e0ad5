package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// errNoOtherVoter means that the others cannot have a leader before this node is back.
var errNoOtherVoter = errors.New("this node has the only vote, and no other node can take it")

// GiveUpLead transfers the leadership, because this node is stopping. Of two nodes only one has a vote, so the peer
// gets a vote first. As the new leader, the peer must take this node's vote away before this node ends: otherwise its
// quorum would need both.
func (l *Leader) GiveUpLead(ctx context.Context) error {
	servers := l.store.Servers()
	if !l.store.Leadership().Self || len(servers) < 2 {
		return nil
	}
	locked := l.voters.lockChanges(ctx)
	if !locked {
		return fmt.Errorf("wait for a change of the voters: %w", context.Cause(ctx))
	}
	other, alone := l.voters.leave(time.Now(), servers)
	l.voters.unlockChanges()
	if !alone {
		return l.store.Transfer(ctx)
	}
	if other.ID == "" {
		return errNoOtherVoter
	}
	if err := l.store.Vote(ctx, other, true); err != nil {
		return fmt.Errorf("give a vote to the node at %s: %w", other.Addr, err)
	}
	if err := l.store.Transfer(ctx); err != nil {
		return errors.Join(err, l.store.Vote(ctx, other, false))
	}
	ctx, cancel := context.WithTimeout(ctx, 2*l.timing.Lease)
	defer cancel()
	if !protocol.Await(ctx, l.timing.Gather, func() bool { return !hasVote(l.store.Servers(), l.store.ServerID()) }) {
		return errors.New("the next leader has not taken this node's vote")
	}
	return nil
}

func hasVote(servers []cluster.Server, id string) bool {
	return slices.ContainsFunc(servers, func(s cluster.Server) bool { return s.Voter && s.ID == id })
}

// leave ends the changes of votes, because this node stops. It reports whether this node has the only vote, and finds a
// server that can take it. The caller has called lockChanges.
func (v *voterManager) leave(now time.Time, servers []cluster.Server) (other cluster.Server, alone bool) {
	v.leaving.Store(true)
	own := v.store.ServerID()
	if slices.ContainsFunc(servers, func(s cluster.Server) bool { return s.Voter && s.ID != own }) {
		return other, false
	}
	st := v.store.State()
	follows := v.leases.nodesInSync(now, st)
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		i := slices.IndexFunc(servers, func(s cluster.Server) bool { return s.ID == n.ServerID })
		stays := !n.Failed && !n.Restarting() && cluster.AbsenceReason(n) == ""
		if i >= 0 && n.ServerID != own && follows[name] && stays {
			return servers[i], true
		}
	}
	return other, true
}
