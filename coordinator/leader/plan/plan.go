package plan

import (
	"cmp"
	"slices"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Plan returns the moves that give each bucket an owner that serves, and each node its share, with
// the fewest moves. Shares differ by at most one bucket per unit of weight. A node of weight 0 gets
// buckets only while no other node serves.
//
// Buckets whose owner cannot serve always move. The budget limits the moves of all others, so it can take several plans
// until the shares are even. busy has, by service, the buckets whose last move is still under way. They stay with their
// owner (P15), unless that has failed.
//
// A plan goes no further than all kernels can follow at once (see step). Call it again for the rest.
func Plan(st *cluster.State, busy map[string]hashmode.Set, budget MoveBudget) []cluster.Move {
	return newStep(st).plan(busy, budget)
}

func (s step) plan(busy map[string]hashmode.Set, budget MoveBudget) (moves []cluster.Move) {
	for _, group := range groupServices(s.state) {
		for _, p := range planTogether(s.state, group, busy, budget) {
			for _, node := range p.takers {
				some := s.take(p.service, *p.given[node], node)
				if !some.Empty() {
					moves = append(moves, cluster.Move{Service: p.service.Name, Buckets: some.String(), To: node})
				}
			}
		}
	}
	return moves
}

// evensOut reports whether even shares help a service's clients. They do while all nodes fail their checks, too:
// otherwise the last node to fail would carry the load that was too much for all (P36).
func evensOut(st *cluster.State, service string, takers []string) bool {
	leaves := func(node string) bool { return st.Nodes[node].Cause(service).Row().Planned }
	return !st.RejectsFlows(service) && !slices.ContainsFunc(takers, leaves)
}

// AfterDeath returns the moves of a dead node's buckets, and no others.
func AfterDeath(st *cluster.State, node string) []cluster.Move {
	return AfterDeathInClaim(st, node, "")
}

// AfterDeathInClaim is AfterDeath while another node claims. The claimant gets the buckets of its claim without steps:
// its kernel has them, and would close the buckets that the map lacks. claimant is empty for none.
func AfterDeathInClaim(st *cluster.State, node, claimant string) []cluster.Move {
	next := newStep(st.WithFailed(node))
	next.claimant = claimant
	return next.plan(nil, MoveBudget{})
}

// takers lists, by name, the nodes that can take buckets of the service now. A node that restarts
// keeps its buckets, and takes none.
func takers(st *cluster.State, service string) []string {
	eligible := st.Eligible(service)
	return slices.DeleteFunc(st.NodeNames(), func(name string) bool {
		return !eligible[name] || st.Nodes[name].Restarting()
	})
}

// WaitsForRestart names a restarting node that owns the bucket or may have flows in it; empty for
// none, or if the owner is dead. That node cannot release the bucket, so a new owner would have to
// queue all new flows until it is back.
func WaitsForRestart(st *cluster.State, slot cluster.Slot) string {
	if owner, known := st.Nodes[slot.Owner]; !known || owner.Failed {
		return ""
	}
	for _, name := range append([]string{slot.Owner}, slot.FormerOwners...) {
		if n, known := st.Nodes[name]; known && !n.Failed && n.Restarting() {
			return name
		}
	}
	return ""
}

// servicePlan is the plan of one service.
type servicePlan struct {
	state     *cluster.State
	service   cluster.Service
	stays     hashmode.Set // the buckets that must stay with their owners for now
	pinned    hashmode.Set // the buckets that are pinned to a node that can take them
	budget    MoveBudget
	left      int             // how many buckets with an owner may still move; below zero: all
	eligible  map[string]bool // the nodes that can have buckets, also those that restart
	takers    []string        // of these, the nodes that can take buckets now
	receivers []string        // of these, the nodes that share the buckets
	target    map[string]int  // how many buckets each node is to have
	slack     int             // how many buckets a node may keep beyond its target
	have      map[string]int  // how many each node has, including the planned moves
	// preferred has, by node, the buckets that it prefers and is to have.
	preferred map[string]hashmode.Set
	followed  hashmode.Set // the buckets whose node another service decides
	free      hashmode.Set // the buckets that need a new owner
	given     map[string]*hashmode.Set
	sated     int // so many of the first receivers have their share. Only assign counts them, and it takes no bucket away
}

func newServicePlan(st *cluster.State, name string, takers []string, busy hashmode.Set, budget MoveBudget) *servicePlan {
	p := &servicePlan{
		state: st, service: st.Services[name], eligible: st.Eligible(name),
		takers: takers, receivers: receivers(st, takers),
		budget: budget, left: budget.movesLeft(st.Services[name]),
		have: map[string]int{}, given: map[string]*hashmode.Set{},
	}
	for _, node := range takers {
		p.given[node] = &hashmode.Set{}
	}
	pins := map[string]int{}
	pool := p.service.Map.Len()
	var moving hashmode.Set
	for run := range p.service.Map.Runs() {
		restarting := WaitsForRestart(st, run.Slot)
		if restarting != "" || st.MovesWhenIdle(name, run.Owner) { // then its owner moves it (P32)
			p.stays.AddRange(run.First, run.Last)
		} else if owner, known := st.Nodes[run.Owner]; known && !owner.Failed {
			moving.AddRange(run.First, run.Last)
		}
		p.have[p.owner(run)] += run.Len()
		if restarting != "" && restarting == run.Owner {
			pool -= run.Len()
		} else if pin := p.pin(run); pin != "" {
			pins[pin] += run.Len()
			p.pinned.AddRange(run.First, run.Last)
		}
	}
	p.stays = p.stays.Union(moving.Intersect(busy))
	p.target = p.targets(pool, pins)
	p.preferred = p.preferences(pins)
	return p
}

func (p *servicePlan) weight(node string) int { return p.state.Nodes[node].Weight }

// owner is the owner of a run, or empty if that node may not keep it.
func (p *servicePlan) owner(run cluster.Run) string {
	if p.eligible[run.Owner] {
		return run.Owner
	}
	return ""
}

// pin is the node to which a run is pinned, or empty if that node cannot take it.
func (p *servicePlan) pin(run cluster.Run) string {
	if p.given[run.Pin] != nil {
		return run.Pin
	}
	return ""
}

// collect finds the buckets that are to move: those without an owner, those that are pinned to
// another node or preferred by it, and those that a node has beyond its share.
func (p *servicePlan) collect() {
	buckets := p.service.Map.Buckets().Minus(p.stays).Minus(p.followed)
	for _, node := range p.receivers {
		for run := range p.service.Map.Of(p.preferred[node]) {
			if p.owner(run) == "" {
				p.free.AddRange(run.First, run.Last)
			}
		}
		for run := range p.service.Map.Of(p.preferred[node].Minus(p.free).Minus(p.budget.spent[p.service.Name])) {
			if p.owner(run) != node {
				p.move(run, run.Len(), node)
			}
		}
		buckets = buckets.Minus(p.preferred[node])
	}
	var others hashmode.Set
	for run := range p.service.Map.Of(buckets) {
		switch owner, pin := p.owner(run), p.pin(run); {
		case pin != "" && owner != pin && (owner == "" || p.budget.Even):
			p.have[owner] -= run.Len()
			p.give(run.First, run.Last, pin)
		case owner == "":
			p.free.AddRange(run.First, run.Last)
		case pin == "":
			others.AddRange(run.First, run.Last)
		}
	}
	p.collectExcess(others.Minus(p.budget.spent[p.service.Name]))
}

// collectExcess frees buckets of the given set, as far as their owners have more than their shares.
func (p *servicePlan) collectExcess(buckets hashmode.Set) {
	excess := func(node string) int { return p.have[node] - p.target[node] - p.slack }
	if p.left == 0 || !slices.ContainsFunc(p.state.NodeNames(), func(node string) bool { return excess(node) > 0 }) {
		return
	}
	// First to go are the buckets whose home is a node with a deficit (G5), then the buckets in which such a node still
	// has flows.
	var home, wanted, rest []cluster.Run
	for run := range p.service.Map.Of(buckets) {
		switch {
		case p.deficit(run.Home) > 0:
			home = append(home, run)
		case p.formerOwnerWithDeficit(run) != "":
			wanted = append(wanted, run)
		default:
			rest = append(rest, run)
		}
	}
	for _, run := range slices.Backward(slices.Concat(rest, wanted, home)) {
		p.move(run, excess(p.owner(run)), "")
	}
}

// move gives the last buckets of a run to a node: no more than most, and no more than the budget allows. If to is
// empty, the buckets become free.
func (p *servicePlan) move(run cluster.Run, most int, to string) {
	n := min(run.Len(), most)
	if p.left >= 0 {
		n = min(n, p.left)
	}
	if n <= 0 {
		return
	}
	if p.left > 0 {
		p.left -= n
	}
	p.have[p.owner(run)] -= n
	first := run.Last - hashmode.Bucket(n-1)
	if to == "" {
		p.free.AddRange(first, run.Last)
		return
	}
	p.give(first, run.Last, to)
}

// deficit is how many buckets a node that can take some lacks to its share.
func (p *servicePlan) deficit(node string) int {
	if p.given[node] == nil {
		return 0
	}
	return max(p.target[node]-p.have[node], 0)
}

// formerOwnerWithDeficit is a former owner of the run that is short of buckets, or empty.
func (p *servicePlan) formerOwnerWithDeficit(run cluster.Run) string {
	if p.deficit(run.Home) > 0 {
		return run.Home
	}
	for _, former := range slices.Concat(run.FormerOwners, run.Fenced) {
		if p.deficit(former) > 0 {
			return former
		}
	}
	return ""
}

func (p *servicePlan) give(first, last hashmode.Bucket, node string) {
	p.given[node].AddRange(first, last)
	p.have[node] += int(last-first) + 1
}

// assign gives the free buckets away: to nodes that prefer them, to former owners, and the rest to
// whoever lacks most.
func (p *servicePlan) assign() {
	for _, node := range p.receivers {
		some := firstOf(p.free.Intersect(p.preferred[node]), p.deficit(node))
		p.have[node] += some.Len()
		*p.given[node] = p.given[node].Union(some)
		p.free = p.free.Minus(some)
	}
	var rest hashmode.Set
	for run := range p.service.Map.Of(p.free) {
		for run.First <= run.Last {
			node := p.formerOwnerWithDeficit(run)
			if node == "" {
				rest.AddRange(run.First, run.Last)
				break
			}
			run.First = p.giveSome(run.First, run.Last, node)
		}
	}
	for first, last := range rest.Ranges() {
		for first <= last {
			first = p.giveSome(first, last, p.neediest())
		}
	}
}

// giveSome gives a node the first of some buckets: as many as it lacks, and one at least. It returns
// the next bucket.
func (p *servicePlan) giveSome(first, last hashmode.Bucket, node string) (next hashmode.Bucket) {
	next = first + hashmode.Bucket(min(max(p.deficit(node), 1), int(last-first)+1))
	p.give(first, next-1, node)
	return next
}

// neediest is the first receiver by name that has less than its share, or the one that has least
// above it.
func (p *servicePlan) neediest() string {
	for ; p.sated < len(p.receivers); p.sated++ {
		if node := p.receivers[p.sated]; p.have[node] < p.target[node] {
			return node
		}
	}
	return slices.MinFunc(p.receivers, func(a, b string) int {
		return cmp.Compare(p.have[a]-p.target[a], p.have[b]-p.target[b])
	})
}
