package duel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

const (
	clientCount = 24
	// Connections is how many stay open: an idle and a busy one of each client.
	Connections = 2 * clientCount
	// NewEvery is the time between two new connections of a client.
	NewEvery = 600 * time.Millisecond
	// Prompt is the time in which a new connection counts as served. A second SYN comes later.
	Prompt = 900 * time.Millisecond
	// ConnectLimit is when a client gives up a new connection.
	ConnectLimit = 4 * time.Second

	busyEvery = 100 * time.Millisecond
	tick      = NewEvery / clientCount
)

// clients are those of one round.
type clients struct {
	open    []*connection
	readers sync.WaitGroup
	cancel  func()
	working sync.WaitGroup

	mu       sync.Mutex
	unserved time.Duration
	slowest  time.Duration
	failed   int
	silent   []silence
}

// startClients returns when all lasting connections are open.
func (s *Site) startClients(ctx context.Context) (*clients, error) {
	all := &clients{}
	ctx, all.cancel = context.WithCancel(ctx)
	for i := range Connections {
		var c *connection
		err := lab.Poll(ctx, site.SettleLimit, func() (err error) { // the client's kernel may remember the last outage
			c, err = s.connect(s.sources[i%clientCount], ConnectLimit)
			return err
		})
		if err != nil {
			all.close()
			return nil, fmt.Errorf("open a connection: %w", err)
		}
		c.busy = i >= clientCount && !s.options.Quiet
		all.open = append(all.open, c)
		all.readers.Go(c.read)
	}
	if !s.options.Quiet {
		all.working.Go(func() { all.work(ctx, s) })
	}
	return all, nil
}

// work spreads requests and new connections evenly over time.
func (all *clients) work(ctx context.Context, s *Site) {
	const turns = int(busyEvery / tick)
	began := time.Now()
	for i := 0; ctx.Err() == nil && lab.Wait(ctx, time.Until(began.Add(time.Duration(i)*tick))) == nil; i++ {
		for k, c := range all.open {
			if c.busy && k%turns == i%turns {
				c.ask()
			}
		}
		all.working.Go(func() {
			began := time.Now()
			c, err := s.connect(s.sources[i%clientCount], ConnectLimit)
			took := time.Since(began)
			if err == nil {
				c.socket.Close()
			}
			all.mu.Lock()
			defer all.mu.Unlock()
			all.slowest = max(all.slowest, took)
			if err != nil || took > Prompt {
				all.unserved += tick
			}
			if err != nil {
				all.failed++
			}
			if silent, ok := errors.AsType[noGreetingError](err); ok {
				all.silent = append(all.silent, silence{client: silent.client, began: began})
			}
		})
	}
}

// check sends a last request on each open connection, and describes those that get no answer.
func (all *clients) check(ctx context.Context, limit time.Duration) (broken []string) {
	began, silent := time.Now(), errors.New("no answer")
	_ = lab.Poll(ctx, limit, func() (err error) { // silence is a result
		broken = nil
		for _, c := range all.open {
			h := c.history()
			if h.err == nil && !h.answered.Before(began) {
				continue
			}
			broken = append(broken, fmt.Sprintf("%v: %v (%s)", c, cmp.Or(h.err, silent), cmp.Or(h.ended, began).Format(time.StampMilli)))
			if h.err == nil {
				c.ask()
				err = silent
			}
		}
		return err
	})
	return broken
}

// longestStall includes the requests that still wait.
func (all *clients) longestStall() (longest time.Duration) {
	for _, c := range all.open {
		if h := c.history(); c.busy {
			longest = max(longest, h.stall)
			if h.err == nil && !h.pending.IsZero() {
				longest = max(longest, time.Since(h.pending))
			}
		}
	}
	return longest
}

func (all *clients) count(is func(*connection) bool) (count int) {
	for _, c := range all.open {
		if is(c) {
			count++
		}
	}
	return count
}

func (all *clients) close() {
	all.cancel()
	all.working.Wait()
	for _, c := range all.open {
		c.socket.Close()
	}
	all.readers.Wait()
}
