package handoff

import (
	"context"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

const (
	// untrackedDelay gives the new owner time to open the bucket, because the new owner resets a tickled client.
	untrackedDelay = 300 * time.Millisecond
	// untrackedAgain is longer than the second for which the new owner holds back its first reset.
	untrackedAgain = 1100 * time.Millisecond
)

// untracked tickles the clients of containers that conntrack has lost, in buckets that the node has given up (K11).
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
	var repeats sync.WaitGroup // the next buckets must not wait for them
	defer repeats.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-u.wake:
		}
		protocol.Pause(ctx, untrackedDelay)
		due := u.take()
		found := u.tickle(ctx, due)
		if found {
			repeats.Go(func() { u.repeat(ctx, due) })
		}
	}
}

func (u *untracked) repeat(ctx context.Context, buckets bucketSets) {
	protocol.Pause(ctx, untrackedAgain)
	u.tickle(ctx, buckets)
}

// TickleUntracked tickles the clients that conntrack has lost at once, for an agent that is about to end (K11). It
// waits only if there are such clients.
func (n *Node) TickleUntracked(ctx context.Context) {
	if n.shared.Kernel == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*untrackedAgain)
	defer cancel()
	u := n.untracked
	mapped := u.byMap(u.served()) // the kernel may lag behind
	away := withoutRole(mapped.Services, setsOf(mapped, everyBucket))
	found := u.tickleUntracked(ctx, u.services(), away)
	if found { // twice, because the new owner may not have been open yet
		u.repeat(ctx, away)
		u.repeat(ctx, away)
	}
}

func everyBucket(s spec.Service) hashmode.Set {
	return hashmode.Range(0, hashmode.Bucket(s.Hash.Buckets-1))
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
	found, err := s.Kernel.TickleUntracked(ctx, services, buckets)
	if err != nil {
		s.Log.Debug("cannot tickle the clients of containers", "error", err)
	}
	return found
}
