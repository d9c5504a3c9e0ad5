package plan

import (
	"earshot/coordinator/internal/absence"
	"earshot/raftstore/cluster"
)

// EnterClaim returns the next command that gives all buckets to the one of two nodes that answers for
// both. needed is false when the log has all that it takes.
func EnterClaim(st *cluster.State, claimant string, term uint64) (c cluster.Command, needed bool) {
	n, silent := st.Nodes[claimant], st.Other(claimant).Name
	pardon, unpardoned := absence.Pardon(n, term)
	switch {
	case n.Restarting(): // it answers by its claim, so its restart lease is over
		c.RestartLease = &cluster.RestartLease{Node: claimant, Process: n.RestartProcess}
	case n.Failed:
		c.NodeBack = &cluster.NodeBack{Node: claimant, Term: term}
	case unpardoned:
		c.EndProbation = &pardon
	case absence.Reason(n) != "": // it has started alone after a shutdown, and would get no bucket
		end := absence.End(n)
		c.SetReadiness = &end
	case st.ClaimEntered(claimant):
		return c, false
	default:
		c.NodeDead = &cluster.NodeDead{Node: silent, Term: term, Epoch: st.Epoch, Moves: AfterDeath(st, silent)}
	}
	return c, true
}
