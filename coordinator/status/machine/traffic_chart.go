package machine

import (
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/server/web"
	"earshot/raftstore/cluster"
)

const (
	// chartPoints is the length of the chart: ten minutes.
	chartPoints = 120
	// reportLife is how long a node's report counts. It waits up to a step at the leader, and the leader may change.
	reportLife = 3 * trafficStep
)

// trafficChart has the nodes' last reports of new connections, and a series of them for each service and node.
// Every node with a page keeps all series, so the chart still has the past of a node that has failed.
type trafficChart struct {
	mu      sync.Mutex
	reports map[string]trafficReport // by node
	series  map[seriesID][]float64   // all have the same length; those with nothing but zeros are left out
	points  int
}

type trafficReport struct {
	at          time.Time
	connections map[string]float64
}

type seriesID struct{ service, node string }

// exchange keeps the newest report of each node, and returns all reports that still count.
func (c *trafficChart) exchange(news protocol.TrafficNews, now time.Time) protocol.TrafficNews {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reports == nil {
		c.reports = map[string]trafficReport{}
	}
	for node, n := range news {
		if at := now.Add(-max(n.Age, 0)); !at.Before(c.reports[node].at) {
			c.reports[node] = trafficReport{at, n.Connections}
		}
	}
	all := protocol.TrafficNews{}
	for node, r := range c.reports {
		if age := now.Sub(r.at); age < reportLife {
			all[node] = protocol.NodeTraffic{Connections: r.connections, Age: age}
		} else {
			delete(c.reports, node)
		}
	}
	return all
}

// advance adds some points with the rates of the reports. A failed node serves nobody, whatever it said last.
func (c *trafficChart) advance(steps int, news protocol.TrafficNews, st *cluster.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.series == nil {
		c.series = map[seriesID][]float64{}
	}
	rates := map[seriesID]float64{}
	for node, n := range news {
		for service, rate := range n.Connections {
			if member, known := st.Nodes[node]; known && !member.Failed && rate > 0 {
				id := seriesID{service, node}
				rates[id] = rate
				if c.series[id] == nil {
					c.series[id] = make([]float64, c.points)
				}
			}
		}
	}
	steps = min(steps, chartPoints)
	c.points = min(c.points+steps, chartPoints)
	for id, s := range c.series {
		// A new slice each time: pages that are being written have the old one.
		s = slices.Concat(s[len(s)+steps-c.points:], slices.Repeat([]float64{rates[id]}, steps))
		c.series[id] = s
		if slices.Max(s) == 0 {
			delete(c.series, id)
		}
	}
}

// charts returns the chart of each service that had connections.
func (c *trafficChart) charts() map[string]web.Chart {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]web.Chart{}
	for id, s := range c.series {
		if all[id.service].Nodes == nil {
			all[id.service] = web.Chart{Step: trafficStep, Points: chartPoints, Nodes: map[string][]float64{}}
		}
		all[id.service].Nodes[id.node] = s
	}
	return all
}
