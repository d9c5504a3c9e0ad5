package handoff

import (
	"context"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

const (
	// untrackedDelay is the time for the new owner to open. It is the one that resets a tickled client.
	untrackedDelay = 300 * time.Millisecond
	// untrackedAgain is longer than the second for which that node holds its first reset back.
	untrackedAgain = 1100 * time.Millisecond
	// untrackedRest is how many times as long as a search the pause after it is.
	untrackedRest = 4
)

// untracked tickles the clients of containers that conntrack has lost, in buckets that the node has given up (rule K11).
// It has a goroutine of its own: with many containers the search takes a second, for which no move may wait.
type untracked struct {
	*shared
	services func() []spec.Service // as the kernel has them
	wake     chan struct{}

	mu  sync.Mutex
	due bucketSets
}

func (u *untracked) add(buckets bucketSets) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.due.merge(buckets)
	protocol.Signal(u.wake)
}

// run works until ctx ends.
func (u *untracked) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-u.wake:
		}
		protocol.Pause(ctx, untrackedDelay)
		due, began := u.take(), time.Now()
		found := u.tickle(ctx, due)
		rest := min(untrackedRest*time.Since(began), longestRest)
		if found {
			protocol.Pause(ctx, untrackedAgain)
			u.tickle(ctx, due)
		}
		protocol.Pause(ctx, rest)
	}
}

// tickle leaves out the buckets that are back.
func (u *untracked) tickle(ctx context.Context, buckets bucketSets) (found bool) {
	services := u.services()
	return u.tickleUntracked(ctx, services, withoutRole(services, buckets))
}

func (u *untracked) take() bucketSets {
	u.mu.Lock()
	defer u.mu.Unlock()
	buckets := u.due
	u.due = bucketSets{}
	return buckets
}

func (s *shared) tickleUntracked(ctx context.Context, services []spec.Service, buckets bucketSets) (found bool) {
	tickled, err := s.Kernel.TickleUntracked(ctx, services, buckets)
	if err != nil {
		s.Log.Debug("cannot tickle the clients of containers", "error", err)
	}
	return tickled > 0
}
