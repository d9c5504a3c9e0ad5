package duel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	// Watched is how long the clients go on after machines are lost.
	Watched = 10 * time.Second
	// quietFor is how long quiet clients stay so: after 15 s they answer the servers' keepalives.
	quietFor = 13 * time.Second
	// answerLimit is the least time that the last request of a connection gets.
	answerLimit = 2 * time.Second
)

// Result is what the clients noticed of one disturbance.
type Result struct {
	Victim  string
	Exposed int      // open connections of the victim
	Broken  []string // open connections that did not answer a request in the end
	// Unserved is the time in which the average client's new connection got no prompt answer.
	Unserved time.Duration
	Failed   int           // new connections without an answer within ConnectLimit
	Stall    time.Duration // the longest wait of a busy connection, unless it ended by an error
	Connect  time.Duration // the slowest new connection, until its first answer or its failure
	// Caught are those of Failed that a node had accepted when it lost its power. They are open connections.
	Caught int
	// Stood are the busy connections that got no answer in the second half of KillAgents.
	Stood int
	// Twice are the SYNs that two nodes answered during Isolate.
	Twice int
	// Idle and Busy are the victim's connections after it lost its power.
	Idle, Busy Resets
}

// Resets says how many connections were reset, and how long after the power loss the last one was.
type Resets struct {
	Count, Of int
	Last      time.Duration
}

func (r Resets) String() string {
	return fmt.Sprintf("%d of %d within %.2f s", r.Count, r.Of, r.Last.Seconds())
}

func (r Result) String() string {
	text := fmt.Sprintf("%s had %d connections; %d of %d broken, %d failed, %.1f s unserved, longest stall %.2f s, slowest connect %.2f s",
		r.Victim, r.Exposed, len(r.Broken), Connections, r.Failed, r.Unserved.Seconds(), r.Stall.Seconds(), r.Connect.Seconds())
	if r.Twice > 0 {
		text += fmt.Sprintf("; %d SYNs answered twice", r.Twice)
	}
	if r.Idle.Of > 0 {
		text += fmt.Sprintf("; reset: idle %v, busy %v", r.Idle, r.Busy)
	}
	return text
}

// round is one disturbance of one site.
type round struct {
	*Site
	victim  *lab.Node
	clients *clients
	died    time.Time    // when the victim lost its power, or its clients
	off     time.Time    // when the power was certainly gone
	dead    []*lab.Node  // the nodes that have lost it then
	repair  func() error // ends a fault that lasts for the whole round; may be nil
	result  Result
}

// Suffer makes the site whole, gives it new clients and disturbs it. After an error the site is of no further use.
func (s *Site) Suffer(ctx context.Context, d Disturbance) (Result, error) {
	err := errors.Join(site.Each(s.Nodes, s.PowerOn), s.Settle(ctx, steady))
	if err != nil {
		return Result{}, fmt.Errorf("before the disturbance: %w", err)
	}
	r := &round{Site: s}
	if d.before != nil {
		err = d.before(ctx, r)
	}
	if err != nil {
		return Result{}, err
	}
	var wire *load.Capture
	if d.cutsPower { // the other rounds are spared its CPU time
		if wire, err = load.StartCapture(s.Lab, s.Clients[0]); err != nil {
			return Result{}, err
		}
		defer wire.Close()
	}
	if r.clients, err = s.startClients(ctx); err != nil {
		return Result{}, err
	}
	err = r.play(ctx, d)
	if r.repair != nil {
		err = errors.Join(err, r.repair())
	}
	r.clients.close()
	r.result.Unserved, r.result.Connect, r.result.Failed = r.clients.unserved, r.clients.slowest, r.clients.failed
	if wire != nil {
		err = errors.Join(err, r.noteCaught(wire))
	}
	return r.result, errors.Join(err, context.Cause(ctx))
}

func (r *round) play(ctx context.Context, d Disturbance) (err error) {
	// Each client comes once before, so that the disturbance meets traffic.
	if err := lab.Wait(ctx, NewEvery); err != nil {
		return err
	}
	if r.victim == nil {
		r.victim, err = r.Victim(ctx, d.follower)
	}
	if err != nil {
		return err
	}
	r.result.Victim = r.victim.Name
	r.result.Exposed = r.clients.count(func(c *connection) bool { return c.node == r.victim.Name })
	began := time.Now()
	if err := d.do(ctx, r); err != nil {
		return err
	}
	limit := answerLimit + r.options.Patience
	if r.died.IsZero() {
		if !d.stays {
			err = r.Settle(ctx, steady)
		}
		limit += time.Since(began) // TCP doubles its timeout, so it may wait as long again
	} else {
		err = lab.Wait(ctx, Watched)
		patience := r.options.Patience
		if r.options.Quiet {
			patience = min(patience, quietFor-Watched)
		}
		_ = lab.Poll(ctx, patience, r.countResets) // a missing reset is a result
	}
	if err != nil {
		return fmt.Errorf("after the disturbance: %w", err)
	}
	r.clients.cancel()
	r.result.Broken = r.clients.check(ctx, limit)
	r.result.Stall = r.clients.longestStall()
	return nil
}

// countResets must come before the last request, which would provoke a reset.
func (r *round) countResets() (err error) {
	r.result.Idle, r.result.Busy = Resets{}, Resets{}
	for _, c := range r.clients.open {
		if c.node != r.victim.Name {
			continue
		}
		resets := &r.result.Idle
		if c.busy {
			resets = &r.result.Busy
		}
		resets.Of++
		if h := c.history(); errors.Is(h.err, unix.ECONNRESET) {
			resets.Count++
			resets.Last = max(resets.Last, h.ended.Sub(r.died))
		} else {
			err = errors.New("a connection is not reset")
		}
	}
	return err
}
