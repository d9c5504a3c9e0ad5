package main

import (
	"hash/fnv"
	"math/rand/v2"
	"slices"
)

// candidatesPerEvent is so many that the rarest demand is among them several times.
const candidatesPerEvent = 3000

// A demand is some values that must meet in a cell. The other fields are empty.
type demand = cell

// generate returns the cells of a seed. Each event has a generator of its own, so a new event leaves the cells of the
// others as they are, and their records stay valid.
func generate(seed uint64) (cells []cell) {
	var all []cell
	for _, e := range events {
		name := fnv.New64a()
		name.Write([]byte(e.name))
		some := candidates(e, rand.New(rand.NewPCG(seed, name.Sum64())))
		chosen := cover(some, nil, demandsOfEvent)
		cells = slices.Concat(cells, chosen, cover(some, chosen, demandsOfGrace), cover(some, chosen, demandsOfShape))
		all = append(all, some[:candidatesPerEvent/10]...)
	}
	return append(cells, cover(all, cells, pairs)...)
}

func candidates(e event, random *rand.Rand) (found []cell) {
	var c cell
	fields := c.fields()
	for len(found) < candidatesPerEvent {
		for i, field := range fields {
			*field = dimensions[i].values[random.IntN(len(dimensions[i].values))]
		}
		c.Event, c.Course = e.name, e.courses[random.IntN(len(e.courses))]
		suits := e.needs == nil || e.needs(c) // most fail here, which is quick
		if suits && c.isPossible() {
			found = append(found, c)
		}
	}
	return found
}

// pairs are all pairs of a cell's values.
func pairs(c cell) (all []demand) {
	for i := range dimensions {
		all = append(all, pairsWith(c, i)...)
	}
	return all
}

// pairsWith are the pairs of one value with those of the later dimensions.
func pairsWith(c cell, first int) (all []demand) {
	values := c.values()
	for second := first + 1; second < len(values); second++ {
		var d demand
		fields := d.fields()
		*fields[first] = values[first]
		*fields[second] = values[second]
		all = append(all, d)
	}
	return all
}

// demandsOfEvent are those that a cell meets for its event.
func demandsOfEvent(c cell) []demand {
	const staying, switchover, one = "stays", "switchover", "one"
	met := pairsWith(c, 0)
	isRealFault := c.event().effect != harmless && c.Target != allNodes
	// Each event meets each kind of service on each target. If a real fault can stay there, it must, or it shows no cure.
	if c.stays() || !isRealFault || !slices.Contains(c.event().courses, lasts) {
		met = append(met, demand{Service: c.Service, Target: c.Target}, demand{Service: c.Service, Role: c.Role})
	}
	// A standby has no clients, so only a switchover shows whether Earshot knows of its fault.
	if isRealFault && c.stays() && c.Role == standby && (c.Follows == out || c.Follows == move) {
		met = append(met, demand{Service: c.Service, Course: staying, Follows: switchover}, demand{Course: c.Course, Follows: switchover})
	}
	// A node that boots has had no clients either.
	if isRealFault && c.stays() && c.Role != standby {
		met = append(met, demand{Course: c.Course, Role: c.Role, Follows: staying})
	}
	// A grace is for a fault of one node that passes. And such a fault may come again before its cure is complete.
	if isRealFault && c.Role != standby && c.Course == passes && c.service().grace > 0 {
		met = append(met, demand{Course: passes, Role: c.Role, Target: one})
	}
	if isRealFault && c.Role != standby && c.Course == repeats {
		met = append(met, demand{Course: repeats, Target: one})
	}
	return met
}

// demandsOfGrace are for both sides of a grace.
func demandsOfGrace(c cell) []demand {
	grace := c.service().grace
	losesRole := c.Course == lasts && c.Role == active && c.event().effect.has(noClients)
	allAreAway := c.Course == passes && c.Target == allNodes && c.event().passesIn() > grace
	switch {
	case grace == 0:
		return nil
	case losesRole && c.Nodes != twoNodes: // it must end by a quorum, too. Of two nodes, the survivor decides alone
		return []demand{{Service: c.Service}}
	case allAreAway && c.Rate == busy && !c.protocol().isUDP(): // it must not run, which only open connections show
		return []demand{{Service: c.Service, Nodes: c.Nodes}}
	}
	return nil
}

// demandsOfShape are for the events that a shape hides or changes.
func demandsOfShape(c cell) []demand {
	e, isBusyPair := c.event(), c.Rate == busy && c.Nodes != threeNodes && !c.service().byHook
	hasTwoServers := c.Shape == tlsProxy || c.Event == "second-port-dead"
	switch {
	case !isBusyPair:
	case c.Shape == tlsProxy && c.Course == lasts && hitsAll(c) && e.effect.has(serverFails): // clients get a handshake, and no answer
		return []demand{{Shape: c.Shape, Target: c.Target}}
	case hasTwoServers && c.Course == lasts && e.effect == checkFails && c.Follows == serverDeath: // they fail in different ways
		return []demand{{Shape: c.Shape, Follows: c.Follows, Target: c.Target}}
	case c.shape().more != nil && c.Course == atBoot && e.ofRoute && c.Follows == out: // one service has no client to speak for the route
		return []demand{{Shape: c.Shape, Follows: c.Follows}}
	}
	return nil
}

// cover chooses candidates until they and the given cells meet each demand that any candidate meets. It always takes
// the one that meets the most open demands, and of those the one that is most unlike the chosen ones for its length.
func cover(candidates, given []cell, demands func(cell) []demand) (chosen []cell) {
	needed, varied := newTally(candidates, demands), newTally(candidates, pairs)
	for _, c := range given {
		needed.meet(demands(c))
	}
	costs := make([]float64, len(candidates))
	for i, c := range candidates {
		costs[i] = 100 + 4*c.length().Seconds()
	}
	for {
		best, bestScore := -1, 0.0
		for i := range candidates {
			open := needed.open(i)
			if open == 0 || float64(open+1) < bestScore {
				continue
			}
			if score := float64(open) + float64(varied.open(i))/costs[i]; score > bestScore {
				best, bestScore = i, score
			}
		}
		if best < 0 {
			return chosen
		}
		chosen = append(chosen, candidates[best])
		needed.meet(demands(candidates[best]))
		varied.meet(pairs(candidates[best]))
	}
}

// A tally knows which demands of each candidate are met.
type tally struct {
	met         map[demand]*bool
	ofCandidate [][]*bool
}

func newTally(candidates []cell, demands func(cell) []demand) tally {
	t := tally{met: map[demand]*bool{}, ofCandidate: make([][]*bool, len(candidates))}
	for i, c := range candidates {
		for _, d := range demands(c) {
			met := t.met[d]
			if met == nil {
				met = new(bool)
				t.met[d] = met
			}
			t.ofCandidate[i] = append(t.ofCandidate[i], met)
		}
	}
	return t
}

func (t tally) meet(demands []demand) {
	for _, d := range demands {
		if met := t.met[d]; met != nil {
			*met = true
		}
	}
}

func (t tally) open(candidate int) (count int) {
	for _, met := range t.ofCandidate[candidate] {
		if !*met {
			count++
		}
	}
	return count
}
