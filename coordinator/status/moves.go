package status

import (
	"maps"
	"math"
	"slices"
	"strings"

	"earshot/coordinator/event"
	"earshot/hashmode"
)

// moves has, by service and node, the buckets that a node has lost and no other has gained yet. The two halves of a
// move may fall into different looks of the Observer, and only both together tell an operator what has happened.
type moves map[string]map[string]hashmode.Set

// complete gives the events about buckets their share of the service, and each gain its former owners.
func (m moves) complete(events []event.Event, before, after event.View) {
	for i := range events {
		e := &events[i]
		buckets := bucketsIn(e.Buckets)
		size := after.Services[e.Service].Hash.Buckets
		switch e.Type {
		case event.Lose:
			size = before.Services[e.Service].Hash.Buckets
			m.lose(e.Service, e.Node, buckets)
		case event.Gain:
			e.From = m.gain(e.Service, e.Node, buckets)
		case event.Standby:
			m.lose(e.Service, e.Node, everyBucket(1))
		case event.Active:
			e.From = m.gain(e.Service, e.Node, everyBucket(1))
		}
		if e.Count > 0 {
			e.Percent = percent(e.Count, max(size, e.Count))
		}
	}
	maps.DeleteFunc(m, func(service string, _ map[string]hashmode.Set) bool {
		v, defined := after.Services[service]
		return !defined || v.Hash != before.Services[service].Hash
	})
}

func (m moves) lose(service, node string, buckets hashmode.Set) {
	if m[service] == nil {
		m[service] = map[string]hashmode.Set{}
	}
	m[service][node] = m[service][node].Union(buckets)
}

// gain names the other nodes that have lost the buckets.
func (m moves) gain(service, node string, buckets hashmode.Set) string {
	var from []string
	lost := m[service]
	for _, former := range slices.Sorted(maps.Keys(lost)) {
		if former != node && !lost[former].Intersect(buckets).Empty() {
			from = append(from, former)
		}
		lost[former] = lost[former].Minus(buckets)
		if lost[former].Empty() {
			delete(lost, former)
		}
	}
	return strings.Join(from, ", ")
}

// percent has three decimals, so that one bucket of the largest map is more than 0.
func percent(part, whole int) float64 { return math.Round(1e5*float64(part)/float64(whole)) / 1e3 }
