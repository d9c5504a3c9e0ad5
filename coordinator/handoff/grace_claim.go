package handoff

import (
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// A claimant cannot write to the log. So it keeps its peer's grace by itself, and has the log follow later (G6).

// setClaim says that the node claims by a state, or with nil that it follows the map again.
func (g *graces) setClaim(claim *cluster.State) {
	g.mu.Lock()
	defer g.mu.Unlock()
	st := g.Store.State()
	switch {
	case claim != nil:
		g.silent, g.ended = map[string]silence{}, map[string][]string{}
		for _, peer := range claim.Rivals(g.Node) {
			g.silent[peer.Name] = silence{since: time.Now()}
		}
	case g.claim == nil:
	case st.ClaimEntered(g.Node): // the log has the peers' deaths, and their graces run on
		for name, s := range g.silent {
			g.silent[name] = silence{st.Nodes[name].Changed, s.since}
		}
	default:
		g.ended = nil
	}
	g.claim = claim
	protocol.Signal(g.wake)
}

func (g *graces) claims() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.claim != nil
}

// followPartitions takes back the ends of graces that the log does not have, when a peer is heard again after a partition.
// This node may have had no client but a guest on its own hypervisor. The caller holds the lock.
func (g *graces) followPartitions() {
	if g.Rejoined == nil {
		return
	}
	rejoined := g.Rejoined()
	if rejoined.After(g.rejoined) && len(g.ended) > 0 {
		clear(g.ended)
		protocol.Signal(g.rewrite)
	}
	g.rejoined = rejoined
}

// lookInClaim ends the graces that are over, and notes those that are waived. The caller holds the lock.
func (g *graces) lookInClaim(sure bool, waived map[string][]string) {
	peers := g.claim.Rivals(g.Node)
	for name, v := range g.claim.Services {
		if v.Grace <= 0 || !g.claim.ClaimableBy(g.Node, v) {
			continue
		}
		for _, peer := range peers {
			switch {
			case slices.Contains(g.ended[name], peer.Name):
			case g.expired(v, peer, g.CutOff) && sure:
				g.ended[name] = append(g.ended[name], peer.Name)
				protocol.Signal(g.rewrite)
			case sure && g.expiredForAskers(v, peer):
				waived[name] = append(waived[name], peer.Name)
			}
		}
	}
}

// spared returns the claimed buckets in which a peer's grace still runs. At first that is all of them, because the map
// may be old. But the clients of a dead peer must not wait for a living peer.
func (g *graces) spared(v cluster.Service, claimed hashmode.Set) hashmode.Set {
	g.mu.Lock()
	defer g.mu.Unlock()
	ended := slices.Concat(g.ended[v.Name], g.waived[v.Name])
	if len(ended) == 0 || g.sparesClaimant(ended) {
		return claimed
	}
	return v.Map.Where(claimed, func(slot cluster.Slot) bool {
		for peer := range g.silent {
			if slot.Names(peer) && !slices.Contains(ended, peer) {
				return true
			}
		}
		return false
	})
}

// sparesClaimant reports whether the grace of an earlier claimant runs. No map has its buckets. The caller holds the lock.
func (g *graces) sparesClaimant(ended []string) bool {
	return g.HasClaimed != nil && slices.ContainsFunc(g.claim.Rivals(g.Node), func(peer cluster.Node) bool {
		return g.HasClaimed(peer.ServerID) && !slices.Contains(ended, peer.Name)
	})
}

// accepted says that the kernel accepts connections by a claim, or has done so.
func (g *graces) accepted() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unlogged = true
	protocol.Signal(g.wake)
}

// expectEnd says that the end of one of this node's drains is on its way to the log. Call confirm if the leader commits
// it.
func (g *graces) expectEnd() (confirm func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	earlier := g.endsUntil
	g.endsUntil = time.Now().Add(2 * commitTime) // a leader that stalls may still read it after the timeout
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.endsUntil = protocol.Latest(earlier, time.Now().Add(g.Timing.Lease)) // this log lags, and a repetition may follow
	}
}

// beyondMap reports whether the node may have connections of which the log does not know.
func (g *graces) beyondMap() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.claim != nil || g.unlogged
}

// withClaimed returns the state as if the log knew of the connections that a claim has accepted.
func (g *graces) withClaimed(st *cluster.State) *cluster.State {
	if g.beyondMap() {
		_, st = keepFlows(st, g.Node)
	}
	return st
}

// keepLastNodesFlows returns the command that enters the connections of a claiming peer into the log. That peer may
// have no TCP connection to the leader (L7).
func (g *graces) keepLastNodesFlows() []cluster.Command {
	if g.LastNode == nil {
		return nil
	}
	peer, st := g.LastNode(), g.Store.State()
	if peer == "" {
		return nil
	}
	keep, next := keepFlows(st, peer)
	if next == st {
		return nil
	}
	return []cluster.Command{keep}
}

// keepFlows returns the command that fences a node in all buckets, and the state after it. It returns st itself if the
// command would change nothing.
func keepFlows(st *cluster.State, node string) (cluster.Command, *cluster.State) {
	c := cluster.Command{KeepFlows: &cluster.KeepFlows{Node: node}}
	if next, err := st.Apply(st.Index, 0, c); err == nil && next.Epoch != st.Epoch {
		return c, next
	}
	return c, st
}
