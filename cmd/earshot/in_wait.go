package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/summary"
	"earshot/raftstore/cluster"
)

const (
	statusPause = 200 * time.Millisecond
	// doubtPause spares the servers, which log each check.
	doubtPause = time.Second
)

// bringInAndWait is `earshot in --wait`. An empty node is the one that is asked.
func (a *app) bringInAndWait(ctx context.Context, c *api.Client, node string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var notes []string
	var refusal error
	why := poll(ctx, func() error {
		s, err := c.StatusWithoutFlows(ctx)
		if errors.Is(err, api.ErrNoAgent) || ctx.Err() != nil {
			return cmp.Or(err, errNoAnswer)
		}
		node = cmp.Or(node, s.Cluster.Node)
		// A server that has just stopped must fail its check first, or it would get clients.
		if doubts, _ := c.Doubts(ctx, node); len(doubts) > 0 {
			return doubted(ctx, doubts)
		}
		_, notes, refusal = c.In(ctx, node)
		if protocol.NoLeader(refusal) || errors.Is(refusal, cluster.ErrOutcomeUnknown) || errors.Is(refusal, api.ErrNoAgent) || ctx.Err() != nil {
			return refusal
		}
		return nil
	})
	if why != nil {
		return hint.Add(fmt.Errorf("%s is not in after %v: %w", cmp.Or(node, "this node"), timeout, why), "it stays out: remove the cause, and run the command again")
	}
	if refusal != nil {
		return refusal
	}
	a.sayIn(node, notes)
	why = poll(ctx, func() error {
		s, err := c.StatusWithoutFlows(ctx)
		if err != nil {
			return err
		}
		if why := summary.WhyNotServing(s, node); why != "" {
			return errors.New(why)
		}
		doubts, err := c.Doubts(ctx, node)
		return cmp.Or(err, doubted(ctx, doubts))
	})
	if why != nil {
		return hint.Add(fmt.Errorf("%s does not serve after %v: %w", node, timeout, why), "it stays in, and serves when it can; `earshot status` has the next step")
	}
	fmt.Fprintf(a.stdout, "%s is ready\n", node)
	return nil
}

// doubtsLimit is how long a failure of the checks of `init` may take to count.
const doubtsLimit = 15 * time.Second

// awaitVerdicts waits while a node that the status takes to be ready fails a check. So the leader does not count a node
// whose server has just died.
func awaitVerdicts(ctx context.Context, c *api.Client) {
	ctx, cancel := context.WithTimeout(ctx, doubtsLimit)
	defer cancel()
	s, _ := c.StatusWithoutFlows(ctx) // the command that follows reports the error
	var asking sync.WaitGroup
	for _, n := range s.Nodes {
		if n.State == api.StateIn && n.Alive {
			asking.Go(func() {
				_ = poll(ctx, func() error { // the leader decides
					doubts, _ := c.Doubts(ctx, n.Name)
					return doubted(ctx, doubts)
				})
			})
		}
	}
	asking.Wait()
}

// doubted is the first doubt as an error, after a pause.
func doubted(ctx context.Context, doubts map[string]string) error {
	if len(doubts) == 0 {
		return nil
	}
	protocol.Pause(ctx, doubtPause)
	service := slices.Min(slices.Collect(maps.Keys(doubts)))
	return fmt.Errorf("%s: %s", service, doubts[service])
}

// poll repeats try until it succeeds or ctx ends. It returns the last error that the end of ctx has not caused.
func poll(ctx context.Context, try func() error) (why error) {
	for {
		err := try()
		if err == nil || why == nil || ctx.Err() == nil {
			why = err
		}
		if err == nil || !protocol.Pause(ctx, statusPause) {
			return why
		}
	}
}
