package web

import (
	"time"

	"earshot/coordinator/event"
)

// History is what the page shows of the past.
type History struct {
	// Events are the latest ones, oldest first.
	Events []event.Event
	// Charts are by service. A service that had no connections has none.
	Charts map[string]Chart
}

// Chart is the rate of new connections of a service over the last minutes.
type Chart struct {
	// Step is the time between two points, and Points the number of them in a full chart.
	Step   time.Duration
	Points int
	// Nodes has the connections per second of each node, oldest first. All have the same length, and end now.
	Nodes map[string][]float64
}
