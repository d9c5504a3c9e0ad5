package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// A modelMachine has two CPUs, of which a site takes a share once its set-up is over.
type modelMachine struct {
	share, otherWork float64
}

// run returns the highest demand for CPU time, and the mean number of sites.
func (m modelMachine) run() (peak, sites float64) {
	const setUp, play, ticks = 12 * time.Second, time.Minute, 4000
	limit, now := newSiteLimit(2), time.Now()
	var began []time.Time
	for range ticks {
		now = now.Add(betweenStarts)
		began = slices.DeleteFunc(began, func(at time.Time) bool { return now.Sub(at) > play })
		demand := m.otherWork
		for _, at := range began {
			if now.Sub(at) > setUp {
				demand += m.share
			}
		}
		if limit.admits(now, min(demand, 1), len(began)) && len(began) < 2*sitesPerCPU {
			began = append(began, now)
		}
		peak, sites = max(peak, demand), sites+float64(len(began))/ticks
	}
	return peak, sites
}

func TestThePaceFitsTheMachine(t *testing.T) {
	for name, c := range map[string]struct {
		machine     modelMachine
		peak, least float64
	}{
		"fast":                  {machine: modelMachine{share: 0.02}, peak: 0.75, least: 25},
		"slow":                  {machine: modelMachine{share: 0.06}, peak: 1.25, least: 10},
		"very slow":             {machine: modelMachine{share: 0.12}, peak: 1.25, least: 5},
		"busy with another job": {machine: modelMachine{share: 0.02, otherWork: 1}, peak: 1.1, least: 3},
	} {
		peak, sites := c.machine.run()
		assert.LessOrEqual(t, peak, c.peak, "%s: demand for CPU time", name)
		assert.GreaterOrEqual(t, sites, c.least, "%s: sites", name)
	}
}
