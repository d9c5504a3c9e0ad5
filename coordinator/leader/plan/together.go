package plan

import (
	"maps"
	"net/netip"
	"slices"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Services of one address with the same hash, seed and number of buckets have a client in the same bucket. The plan
// gives that bucket to one node in all of them, while the node is ready for all (P37). Each service keeps a map of its
// own, so a failed check moves only that service's clients.

// Together reports whether two services keep a client on one node.
func Together(a, b cluster.Service) bool {
	return a.Address.Addr() == b.Address.Addr() && a.Spec() == b.Spec()
}

// groupServices groups the names of all services. The main service of an address is the first of its group.
func groupServices(st *cluster.State) (groups [][]string) {
	type hash struct {
		address netip.Addr
		spec    hashmode.Spec
	}
	places := map[hash]int{}
	for _, name := range st.ServiceNames() {
		v := st.Services[name]
		i, known := places[hash{v.Address.Addr(), v.Spec()}]
		switch {
		case v.Follows != "": // a follower moves in the same entry as the service that it follows
		case !known:
			places[hash{v.Address.Addr(), v.Spec()}] = len(groups)
			groups = append(groups, []string{name})
		case v.Main:
			groups[i] = slices.Insert(groups[i], 0, name)
		default:
			groups[i] = append(groups[i], name)
		}
	}
	return groups
}

// planTogether plans one service of a group as if it were alone, and has the others follow it.
func planTogether(st *cluster.State, group []string, busy map[string]hashmode.Set, budget MoveBudget) (plans []*servicePlan) {
	var anyBusy hashmode.Set
	for _, name := range group {
		anyBusy = hashmode.UnionOf(anyBusy, busy[name])
	}
	for _, name := range group {
		nodes := takers(st, name)
		if len(nodes) == 0 || InGrace(st, st.Services[name]) && !slices.Contains(budget.graceOver, name) {
			continue // the owners keep their buckets
		}
		budget := budget
		stay := busy[name]
		if !evensOut(st, name, nodes) {
			budget = MoveBudget{}
		}
		if len(group) > 1 { // a bucket waits for the other services, unless its clients fail meanwhile
			stay = stay.Union(st.Services[name].Map.Where(anyBusy, func(slot cluster.Slot) bool { return st.Nodes[slot.Owner].NotReady[name] == "" }))
		}
		plans = append(plans, newServicePlan(st, name, nodes, stay, budget))
	}
	if len(plans) > 1 {
		slices.SortStableFunc(plans, func(a, b *servicePlan) int { return slices.Compare(b.leadPriority(), a.leadPriority()) })
		plans[0].fillUpFrom(plans[1])
	}
	for i, p := range plans {
		p.follow(plans[:i])
		p.collect()
		p.assign()
	}
	return plans
}

// leadPriority ranks the services of a group; the others follow the highest. That must be the service with the most
// nodes, or the others would leave nodes idle. Then comes a service that an operator or its own rules have shaped, and
// then the service with the least to move.
func (p *servicePlan) leadPriority() []int {
	var weight, nodes, uneven int
	shaped := p.pinned.Len()
	for _, node := range p.takers {
		if p.serves(node) {
			weight += p.weight(node)
			nodes++
			shaped += p.preferred[node].Len()
		}
	}
	for node, have := range p.have {
		uneven += max(have-p.target[node], 0)
	}
	if p.service.MoveWhen == cluster.MoveWhenIdle || p.service.Balance == cluster.BalanceLoad {
		shaped += hashmode.MaxBuckets
	}
	if p.have[""] == p.service.Map.Len() {
		shaped = -1 // it is new
	}
	return []int{weight, nodes, shaped, -uneven}
}

func (p *servicePlan) serves(node string) bool { return p.state.Nodes[node].Serves(p.service.Name) }

// fillUpFrom has a node that is short of buckets take the buckets that it has in another service. The other service's
// clients then need not move.
func (p *servicePlan) fillUpFrom(other *servicePlan) {
	taken := hashmode.UnionOf(slices.Collect(maps.Values(p.preferred))...).Union(p.stays).Union(p.pinned)
	for _, node := range p.receivers {
		if p.preferred[node].Empty() {
			p.preferred[node] = firstOf(other.owned(node).Minus(p.owned(node)).Minus(taken), p.deficit(node))
		}
	}
}

// owned are the buckets that a node has after the moves that are planned so far.
func (p *servicePlan) owned(node string) hashmode.Set {
	own := p.service.Map.Where(p.service.Map.Buckets(), func(slot cluster.Slot) bool { return slot.Owner == node })
	for to, given := range p.given {
		if to == node {
			own = own.Union(*given)
		} else {
			own = own.Minus(*given)
		}
	}
	return own
}

// follow gives each bucket to the node that has it in the first of some finished plans, if that node serves both.
func (p *servicePlan) follow(leads []*servicePlan) {
	if len(leads) == 0 {
		return
	}
	open := p.service.Map.Buckets().Minus(p.stays).Minus(p.pinned)
	ownerless := p.service.Map.Where(open, func(slot cluster.Slot) bool { return !p.eligible[slot.Owner] })
	if p.service.Balance == cluster.BalanceLoad {
		open = ownerless // the moves by load would be undone
	}
	for _, lead := range leads {
		if open.Empty() { // usually the first lead has decided all
			break
		}
		for _, node := range p.takers {
			if !p.serves(node) || !lead.serves(node) {
				continue
			}
			wanted := lead.owned(node).Intersect(open)
			atOnce := ownerless
			open = open.Minus(wanted)
			p.followed = p.followed.Union(wanted)
			if given := lead.given[node]; given != nil && p.budget.Even {
				atOnce = atOnce.Union(*given) // the lead's budget has allowed it
			}
			wanted = wanted.Minus(p.owned(node))
			for run := range p.service.Map.Of(wanted.Intersect(atOnce)) {
				p.have[p.owner(run)] -= run.Len()
				p.give(run.First, run.Last, node)
			}
			for run := range p.service.Map.Of(wanted.Minus(atOnce).Minus(p.budget.spent[p.service.Name])) {
				p.move(run, run.Len(), node)
			}
		}
	}
	for node, set := range p.preferred {
		p.preferred[node] = set.Minus(p.followed)
	}
}

// seedFor is the seed that keeps the clients of a new service on the same nodes as for the other services of its
// address.
func seedFor(d cluster.Definition, there []cluster.Service) uint32 {
	like := slices.IndexFunc(there, func(v cluster.Service) bool {
		return v.Hash == d.Hash && v.Prefix == d.Prefix && v.Buckets == d.Buckets
	})
	return there[max(like, 0)].Seed
}
