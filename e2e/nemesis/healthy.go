package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"earshot/cmd/earshot/render"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	// failingLimit is for how long clients may fail while the status says "healthy".
	failingLimit = 5 * time.Second
	// failingStep: clients fail all the time if a datagram of each such step gets no reply.
	failingStep = 100 * time.Millisecond
)

// A healthClaim is a moment at which `earshot status` on a node said "healthy".
type healthClaim struct {
	node string
	at   time.Time
}

// watchStatus asks all nodes while a fault lasts longer than failingLimit, until stop is called.
func (c *campaign) watchStatus() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, n := range c.Nodes {
		asking.Go(func() {
			for wait := failingLimit; lab.Wait(ctx, wait) == nil; wait = failingLimit / 10 {
				asked := time.Now()
				if s, err := c.status(ctx, n); err == nil && strings.HasPrefix(render.Status(s, render.View{}), "healthy") {
					mu.Lock()
					c.claims = append(c.claims, healthClaim{n.Name, asked})
					mu.Unlock()
				}
			}
		})
	}
	return func() { cancel(); asking.Wait() }
}

// judgeClaims returns an error for a claim before which clients had failed for failingLimit.
func judgeClaims(claims []healthClaim, records load.Records) error {
	failed := records.Failed()
	for _, claim := range claims {
		steps := map[time.Duration]bool{}
		for _, r := range failed {
			if ago := claim.at.Sub(r.Start); ago >= 0 && ago < failingLimit {
				steps[ago/failingStep] = true
			}
		}
		if len(steps) == int(failingLimit/failingStep) {
			return fmt.Errorf("%w: %s said healthy at %s, and clients had failed for %v", errViolation, claim.node, claim.at.Format(time.StampMilli), failingLimit)
		}
	}
	return nil
}
