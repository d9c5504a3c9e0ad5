package plan

import (
	"cmp"
	"maps"
	"slices"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// receivers selects the nodes that share the buckets. Nodes with a weight come before last resorts, which have weight
// 0, and of each kind those that are not on probation come first: no bucket waits until a probation is over.
func receivers(st *cluster.State, takers []string) []string {
	for _, fits := range []func(cluster.Node) bool{
		func(n cluster.Node) bool { return n.Weight > 0 && !n.OnProbation },
		func(n cluster.Node) bool { return n.Weight > 0 },
		func(n cluster.Node) bool { return !n.OnProbation },
	} {
		some := slices.DeleteFunc(slices.Clone(takers), func(name string) bool { return !fits(st.Nodes[name]) })
		if len(some) > 0 {
			return some
		}
	}
	return takers
}

// targets returns how many buckets of the pool each node is to have. A node that is no receiver keeps those that are
// pinned to it. A node on probation keeps what it has, up to an even share, so that no bucket moves twice.
func (p *servicePlan) targets(pool int, pinned map[string]int) map[string]int {
	sharers := slices.Clone(p.receivers)
	fixed := map[string]int{}
	most := map[string]int{}
	lastResorts := p.weight(p.receivers[0]) == 0
	for _, node := range p.takers {
		switch {
		case slices.Contains(p.receivers, node):
		case p.have[node] > 0 && (p.weight(node) == 0) == lastResorts:
			sharers = append(sharers, node)
			most[node] = p.have[node]
		default:
			fixed[node] = pinned[node]
			pool -= pinned[node]
		}
	}
	if p.service.OneActive() { // one bucket cannot be divided, and rounding would leave it where it is
		heaviest := p.weight(slices.MaxFunc(sharers, func(a, b string) int { return cmp.Compare(p.weight(a), p.weight(b)) }))
		for _, node := range sharers {
			if p.weight(node) < heaviest {
				fixed[node] = pinned[node]
				pool -= pinned[node]
			}
		}
		sharers = slices.DeleteFunc(sharers, func(node string) bool { return p.weight(node) < heaviest })
	}
	slices.Sort(sharers)
	target := p.sharesByLoad(pool, sharers)
	if target == nil {
		d := apportionment{weight: map[string]int{}, have: p.haveAtHome(), least: pinned, most: most, extra: p.extraByLoad()}
		for _, node := range sharers {
			d.weight[node] = p.weight(node)
		}
		target = d.shares(pool, sharers)
	}
	maps.Copy(target, fixed)
	return target
}

// haveAtHome counts the nodes' buckets as if all had returned to their homes. So rounding gives a node that is back the
// very share that it had (G5).
func (p *servicePlan) haveAtHome() map[string]int {
	have := maps.Clone(p.have)
	for run := range p.service.Map.Runs() {
		if run.Home != "" && slices.Contains(p.receivers, run.Home) {
			have[p.owner(run)] -= run.Len()
			have[run.Home] += run.Len()
		}
	}
	return have
}

// sharesByLoad returns the shares that the moves by load have made, if the nodes and their weights
// are still the same, and nil if not.
func (p *servicePlan) sharesByLoad(pool int, sharers []string) map[string]int {
	shares := p.service.Shares
	if p.service.Balance != cluster.BalanceLoad || len(shares) != len(sharers) {
		return nil
	}
	target := map[string]int{}
	for _, node := range sharers {
		if share, known := shares[node]; !known || share.Weight != p.weight(node) {
			return nil
		}
		target[node] = shares[node].Buckets
		pool -= target[node]
	}
	if pool != 0 {
		return nil
	}
	return target
}

// extraByLoad returns how many buckets more than an even share each node had when the load last
// moved one. The figure is not exact, so a difference of one bucket then moves nothing.
func (p *servicePlan) extraByLoad() map[string]int {
	if p.service.Balance != cluster.BalanceLoad || len(p.service.Shares) == 0 {
		return nil
	}
	p.slack = 1
	buckets, weight := 0, 0
	for _, share := range p.service.Shares {
		buckets += share.Buckets
		weight += max(share.Weight, 1)
	}
	extra := map[string]int{}
	for node, share := range p.service.Shares {
		extra[node] = share.Buckets - buckets*max(share.Weight, 1)/weight
	}
	return extra
}

// preferences returns, by receiver, the buckets that it prefers and is to have. A preference says
// which buckets a node has, and not how many. The node's present buckets count first. If two nodes
// prefer the same bucket, the first by name gets it.
func (p *servicePlan) preferences(pins map[string]int) map[string]hashmode.Set {
	preferred := map[string]hashmode.Set{}
	open := p.service.Map.Buckets().Minus(p.stays).Minus(p.pinned)
	for _, node := range p.receivers {
		set, err := hashmode.ParseSet(p.state.Nodes[node].Prefer[p.service.Name], hashmode.MaxBuckets)
		if err != nil || set.Empty() {
			continue // the node's own status reports an invalid preference
		}
		set = set.Intersect(open)
		var own hashmode.Set
		for run := range p.service.Map.Of(set) {
			if p.owner(run) == node {
				own.AddRange(run.First, run.Last)
			}
		}
		most := p.target[node] - pins[node]
		some := firstOf(own, most)
		preferred[node] = some.Union(firstOf(set.Minus(own), most-some.Len()))
		open = open.Minus(preferred[node])
	}
	return preferred
}

// apportionment divides buckets among nodes by weight, and heeds how many a node has, must have, can
// have at most, and is to have beyond its even share.
type apportionment struct {
	// All are by node.
	weight, have, least, most, extra map[string]int
}

// shares returns each node's number of buckets: its part by weight, rounded. What is left by
// rounding goes to the nodes that have most already, so that rounding moves nothing.
func (d apportionment) shares(buckets int, nodes []string) map[string]int {
	target := map[string]int{}
	open := slices.Clone(nodes)
	for {
		weight := d.weight
		total := 0
		even := buckets
		for _, n := range open {
			total += weight[n]
			even -= d.extra[n]
		}
		if total == 0 { // only last resorts are left
			weight, total = map[string]int{}, len(open)
			for _, n := range open {
				weight[n] = 1
			}
		}
		part := func(n string) int { return floorDiv(even*weight[n], total) + d.extra[n] }
		// A node whose part is out of its limits gets the limit. The others share the rest.
		limit := d.least
		out := slices.IndexFunc(open, func(n string) bool { return d.least[n] > part(n)+1 })
		if out < 0 {
			limit = d.most
			out = slices.IndexFunc(open, func(n string) bool { m, limited := d.most[n]; return limited && m <= part(n) })
		}
		if out < 0 {
			limit = nil
			out = slices.IndexFunc(open, func(n string) bool { return part(n) < 0 })
		}
		if out < 0 || len(open) == 1 {
			d.round(target, even, total, open, weight)
			return target
		}
		n := open[out]
		target[n] = limit[n]
		buckets -= target[n]
		open = slices.Delete(open, out, out+1)
	}
}

// round gives each open node its part. One bucket each of what rounding has left goes to the nodes
// that have most beyond their part.
func (d apportionment) round(target map[string]int, even, total int, open []string, weight map[string]int) {
	left := even
	var rounded []string
	for _, n := range open {
		part := floorDiv(even*weight[n], total)
		left -= part
		target[n] = part + d.extra[n]
		if even*weight[n]%total != 0 {
			rounded = append(rounded, n)
		}
	}
	slices.SortStableFunc(rounded, func(a, b string) int {
		return cmp.Compare(d.have[b]-target[b], d.have[a]-target[a])
	})
	for _, n := range rounded[:left] {
		target[n]++
	}
}

// floorDiv divides and rounds down, also below zero.
func floorDiv(a, b int) int {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}
