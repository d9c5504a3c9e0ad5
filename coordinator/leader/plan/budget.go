package plan

import (
	"slices"
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// MoveBudget limits the moves of buckets whose owner serves. The zero value allows none. Buckets
// without such an owner always move, and at once.
type MoveBudget struct {
	// Even allows moves that make the shares even.
	Even bool
	// max is how many buckets of each service may move, including the spent ones; 0 means no limit.
	max int
	// scales is Damping.ScaleMoves.
	scales bool
	// spent has, by service, the buckets that moved lately. They stay.
	spent map[string]hashmode.Set
	// byLoad has, by service, the buckets that moved lately because of the load. LoadMoves leaves
	// them where they are.
	byLoad map[string]hashmode.Set
	// graceOver names the services that need not wait for their silent active node any longer.
	graceOver []string
	// Until is when the budget may grow; zero for never.
	Until time.Time
}

// scaleFrom is the size of a map up to which Damping.ScaleMoves has no effect.
const scaleFrom = 1024

// movesLeft is how many buckets of the service may still move; below zero means no limit.
func (b MoveBudget) movesLeft(v cluster.Service) int {
	switch {
	case !b.Even:
		return 0
	case b.max == 0:
		return -1
	}
	most := b.max
	if b.scales {
		most = max(most, most*v.Map.Len()/scaleFrom)
	}
	return max(most-b.spent[v.Name].Len(), 0)
}

// MoveLimiter remembers the latest moves, and makes budgets that keep to the Damping.
type MoveLimiter struct {
	Damping
	even, byLoad []pastMoves
}

// pastMoves are buckets of a service that moved at one time.
type pastMoves struct {
	at      time.Time
	service string
	buckets hashmode.Set
}

// Budget returns what is left of the round.
func (l *MoveLimiter) Budget(now time.Time) MoveBudget {
	b := MoveBudget{Even: true, max: l.MovesPerRound, scales: l.ScaleMoves}
	l.even, b.spent = pruneMoves(now.Add(-l.Round), l.even)
	l.byLoad, b.byLoad = pruneMoves(now.Add(-loadCooldown), l.byLoad)
	if len(l.even) > 0 {
		b.Until = l.even[0].at.Add(l.Round)
	}
	return b
}

// pruneMoves drops older moves, and returns the buckets of the others by service.
func pruneMoves(from time.Time, moves []pastMoves) ([]pastMoves, map[string]hashmode.Set) {
	moves = slices.DeleteFunc(moves, func(m pastMoves) bool { return m.at.Before(from) })
	sets := map[string]hashmode.Set{}
	for _, m := range moves {
		sets[m.service] = sets[m.service].Union(m.buckets)
	}
	return moves, sets
}

// Spend counts moves that were committed, or may have been.
func (l *MoveLimiter) Spend(now time.Time, st *cluster.State, moves []cluster.Move) {
	if l.Round > 0 {
		l.even = append(l.even, fromServing(now, st, moves)...)
	}
}

// SpendLoad does the same for moves because of the load.
func (l *MoveLimiter) SpendLoad(now time.Time, st *cluster.State, moves []cluster.Move) {
	l.Spend(now, st, moves)
	l.byLoad = append(l.byLoad, fromServing(now, st, moves)...)
}

// fromServing returns the moves of buckets whose owner served. The others had to move, and do not
// count.
func fromServing(now time.Time, st *cluster.State, moves []cluster.Move) []pastMoves {
	var all []pastMoves
	for _, m := range moves {
		past := pastMoves{at: now, service: m.Service}
		slots := st.Services[m.Service].Map
		set, _ := hashmode.ParseSet(m.Buckets, slots.Len()) // the plan wrote the text
		for run := range slots.Of(set) {
			if owner, known := st.Nodes[run.Owner]; known && owner.Serves(m.Service) {
				past.buckets.AddRange(run.First, run.Last)
			}
		}
		if !past.buckets.Empty() {
			all = append(all, past)
		}
	}
	return all
}
