package plan

import (
	"slices"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// EnterClaim returns the next command that gives all buckets to a claimant, which is a node that serves them without a
// quorum. needed is false when the log agrees with the claim.
func EnterClaim(st *cluster.State, claimant string, term uint64) (c cluster.Command, needed bool) {
	n := st.Nodes[claimant]
	pardon, unpardoned := cluster.PardonAbsence(n, term)
	switch {
	case n.Restarting(): // it serves by its claim, so its restart lease is over
		c.RestartLease = &cluster.RestartLease{Node: claimant, Process: n.RestartProcess}
	case n.Failed:
		c.NodeBack = &cluster.NodeBack{Node: claimant, Term: term}
	case unpardoned:
		c.EndProbation = &pardon
	case cluster.AbsenceReason(n) != "": // it has started alone after a shutdown, and would get no bucket
		end := cluster.EndAbsence(n)
		c.SetReadiness = &end
	case st.ClaimEntered(claimant):
		return c, false
	default:
		living := slices.DeleteFunc(st.Rivals(claimant), func(rival cluster.Node) bool { return rival.Failed })
		silent := living[0].Name
		c.NodeDead = &cluster.NodeDead{Node: silent, Term: term, Epoch: st.Epoch, Moves: AfterDeathInClaim(st, silent, claimant)}
	}
	return c, true
}

// BesideClaim removes from the moves the buckets that the given nodes own in services that no claim includes. It
// reports whether the moves are unchanged.
func BesideClaim(st *cluster.State, moves []cluster.Move, nodes []string) (rest []cluster.Move, all bool) {
	if len(nodes) == 0 {
		return moves, true
	}
	all = true
	for _, m := range moves {
		v := st.Services[m.Service]
		planned, _ := hashmode.ParseSet(m.Buckets, v.Map.Len()) // the plan wrote the text
		stay := v.Map.Where(planned, func(slot cluster.Slot) bool {
			return slices.Contains(nodes, slot.Owner) && !st.ClaimableBy(slot.Owner, v)
		})
		all = all && stay.Empty()
		if left := planned.Minus(stay); !left.Empty() {
			m.Buckets = left.String()
			rest = append(rest, m)
		}
	}
	return rest, all
}

// GiveBack returns the moves that give a node the buckets which it had in an earlier state, as far as it can have them.
func GiveBack(before, st *cluster.State, node string) (moves []cluster.Move) {
	for _, name := range st.ServiceNames() {
		was, is := before.Services[name], st.Services[name]
		rehashed := was.Remapped != is.Remapped || was.Map.Len() != is.Map.Len()
		if is.Follows != "" || !slices.Contains(takers(st, name), node) || rehashed {
			continue
		}
		had := was.Map.Where(was.Map.Buckets(), func(slot cluster.Slot) bool { return slot.Owner == node })
		if lacks := is.Map.Where(had, func(slot cluster.Slot) bool { return slot.Owner != node }); !lacks.Empty() {
			moves = append(moves, cluster.Move{Service: name, Buckets: lacks.String(), To: node})
		}
	}
	return moves
}
