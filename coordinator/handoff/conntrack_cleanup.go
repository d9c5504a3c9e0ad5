package handoff

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

const (
	// cleanupRetry is the wait after an attempt that failed.
	cleanupRetry = time.Second
	// cleanupAgain is how long after a cleanup the same buckets are cleaned up once more. The
	// first time, the kernel keeps connections that had ended just before.
	cleanupAgain = spec.VerdictTimeout + time.Second
)

// conntrackCleaner deletes the conntrack entries of buckets in which this node has no role any more. Conntrack
// remembers a UDP flow for minutes. If such a bucket came back while the flow lives on another node, both nodes would
// serve it. TCP entries stay, because those connections were reset.
//
// The cleaner works as soon as a bucket goes. So a map that brings the bucket back seldom has to wait, and for a
// quarter of a lease at most.
type conntrackCleaner struct {
	kernel interface {
		conntrack
		Barrier() error
	}
	log     *slog.Logger
	cleaned func(bucketSets) // must not block
	wake    chan struct{}

	mu       sync.Mutex
	services []spec.Service
	had      bucketSets // the buckets in which the node had a role by the last ruleset
	due      bucketSets
	doing    bucketSets    // being deleted now
	done     chan struct{} // closed and replaced after each cleanup
	again    []cleanup     // to be done once more, oldest first
	trouble  protocol.Trouble
}

// cleanup has buckets by service.
type cleanup struct {
	at      time.Time // when it is due
	buckets bucketSets
}

func newConntrackCleaner(kernel Kernel, log *slog.Logger, cleaned func(bucketSets)) *conntrackCleaner {
	return &conntrackCleaner{
		kernel: kernel, log: log, cleaned: cleaned, wake: newSignal(),
		due: bucketSets{}, done: make(chan struct{}),
	}
}

// roleIn are the buckets of a service in which the node may have flows of any protocol.
func roleIn(s spec.Service) hashmode.Set { return s.Concerned().Minus(s.Fenced) }

// begin cleans up before the first ruleset of this process. The previous agent's roles are unknown: served only has the
// buckets in which the kernel has served flows.
func (c *conntrackCleaner) begin(now spec.Ruleset, served bucketSets) {
	c.lose(now, setsOf(now, func(s spec.Service) hashmode.Set {
		return everyBucket(s).Minus(s.Own).Minus(s.TakenOver).Minus(s.Draining.Minus(s.Fenced)).Minus(s.TakingOver.Intersect(served[s.Name]))
	}))
}

// died says that the node has been dead since the kernel's last ruleset. Its flows have gone on at other nodes, also
// in buckets that are back already, which the kernel never sees go.
func (c *conntrackCleaner) died(now spec.Ruleset) {
	c.lose(now, setsOf(now, func(s spec.Service) hashmode.Set {
		if c.had == nil { // an earlier process wrote that ruleset
			return sharedIn(s)
		}
		return sharedIn(s).Intersect(c.had[s.Name])
	}))
}

// sharedIn are the buckets of a service in which both this node and others may have flows.
func sharedIn(s spec.Service) hashmode.Set {
	return hashmode.UnionOf(s.TakingOver, s.TakenOver, s.Draining.Minus(s.Fenced))
}

// applied says that the kernel has a ruleset.
func (c *conntrackCleaner) applied(now spec.Ruleset) {
	has := setsOf(now, roleIn)
	c.lose(now, setsOf(now, func(s spec.Service) hashmode.Set {
		if c.had[s.Name].Within(has[s.Name]) {
			return hashmode.Set{}
		}
		return c.had[s.Name].Minus(has[s.Name])
	}))
	c.had = has
}

// lose has buckets cleaned up that the node loses by a ruleset.
func (c *conntrackCleaner) lose(now spec.Ruleset, lost bucketSets) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.services = now.Services
	if lost.any() {
		c.due.merge(lost)
		protocol.Signal(c.wake)
	}
}

func (c *conntrackCleaner) lastServices() []spec.Service {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.services
}

// await waits until all buckets are clean that the ruleset takes over or drains, but no longer than limit.
func (c *conntrackCleaner) await(now spec.Ruleset, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		done, due := c.pending(now)
		if !due {
			return
		}
		select {
		case <-done:
		case <-timer.C:
			return
		}
	}
}

// pending reports whether the ruleset takes over or drains a bucket that is not clean. The channel is closed
// when that may have changed.
func (c *conntrackCleaner) pending(now spec.Ruleset) (done <-chan struct{}, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range now.Services {
		if s.TakingOver.Empty() && s.TakenOver.Empty() && s.Draining.Empty() {
			continue
		}
		due = due || !sharedIn(s).Intersect(c.due[s.Name].Union(c.doing[s.Name])).Empty()
	}
	return c.done, due
}

// run cleans up what is due until ctx ends.
func (c *conntrackCleaner) run(ctx context.Context) error {
	later := time.NewTimer(time.Hour)
	defer later.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.wake:
		case <-later.C:
		}
		next := c.cleanUp()
		if !next.IsZero() {
			later.Reset(time.Until(next))
		}
	}
}

// cleanUp does all that is due, and returns when there is more to do; zero for never.
func (c *conntrackCleaner) cleanUp() (next time.Time) {
	services, first, buckets := c.takeDue()
	var err error
	if buckets.any() {
		err = c.deleteFlows(services, buckets)
		c.cleaned(buckets)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doing = nil
	news := c.trouble.Note(err)
	if err != nil {
		c.due.merge(buckets)
		if news {
			c.log.Warn("cannot delete conntrack entries of clients that have moved away: if they move back, two nodes may answer them", "error", err)
		}
		return time.Now().Add(cleanupRetry)
	}
	close(c.done)
	c.done = make(chan struct{})
	if first.any() {
		c.again = append(c.again, cleanup{time.Now().Add(cleanupAgain), first})
	}
	if len(c.again) > 0 {
		next = c.again[0].at
	}
	return next
}

func (c *conntrackCleaner) deleteFlows(services []spec.Service, buckets bucketSets) error {
	// A packet that is under way now may still make a conntrack entry.
	if err := c.kernel.Barrier(); err != nil {
		return err
	}
	return c.kernel.DeleteFlows(services, buckets)
}

// takeDue takes the buckets to clean. first are due for the first time. all adds the buckets that are due a second time
// and have not come back.
func (c *conntrackCleaner) takeDue() (services []spec.Service, first, all bucketSets) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first, all = c.due, maps.Clone(c.due)
	for now := time.Now(); len(c.again) > 0 && !now.Before(c.again[0].at); c.again = c.again[1:] {
		all.merge(withoutRole(c.services, c.again[0].buckets))
	}
	c.due, c.doing = bucketSets{}, all
	return c.services, first, all
}

// withoutRole returns the part of the buckets in which the node has no role.
func withoutRole(services []spec.Service, buckets bucketSets) bucketSets {
	return setsOf(spec.Ruleset{Services: services}, func(s spec.Service) hashmode.Set {
		return buckets[s.Name].Minus(roleIn(s))
	})
}
