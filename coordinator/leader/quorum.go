package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/lease"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

var (
	// errNoQuorum: too few voters confirm that this node leads.
	errNoQuorum = errors.New("no quorum confirms the leader")
	// errNoVoter: the store lists no voter, as while Raft does not run.
	errNoVoter = errors.New("no node votes")
	// errNoConfirmationTime: the voter has not reached the term yet.
	errNoConfirmationTime = errors.New("the voter does not say when it last answered another leader")
)

// quorum probes the voters for whether this node still leads. Raft's own VerifyLeader does not suffice: it counts
// replies that were sent before the call, so it can confirm a leader long after another was elected (P2).
type quorum struct {
	node   string
	timing protocol.Timing
	store  Store
	peers  protocol.Peers
	voter  *lease.Voter // of this node
	nonce  atomic.Uint64

	mu     sync.Mutex
	next   *round // collects requests until it is sent
	voters []string
	since  time.Time // the voters have been these since then, or longer

	heartbeats heartbeats // their replies confirm most renewals, which then need no probe
}

// round is one probe of all voters. All requests that waited for it share the result.
type round struct {
	term uint64
	done chan struct{}
	err  error
}

// confirm returns nil when a majority of voters, probed after this call, know of no later term.
func (q *quorum) confirm(ctx context.Context, term uint64) error {
	q.mu.Lock()
	r := q.next
	if r == nil || r.term != term {
		r = &round{term: term, done: make(chan struct{})}
		q.next = r
		time.AfterFunc(q.gatherTime(), func() { q.send(r) })
	}
	q.mu.Unlock()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errNoQuorum, ctx.Err())
	}
}

// gatherTime is how long a round collects requests. Nodes with a shorter lease cannot wait as long.
func (q *quorum) gatherTime() time.Duration {
	return min(q.timing.Gather, q.timing.ShortestLease(q.store.State())/protocol.Gatherings)
}

// send closes the round to further requests, and sends the probes.
func (q *quorum) send(r *round) {
	q.mu.Lock()
	if q.next == r {
		q.next = nil
	}
	q.mu.Unlock()
	r.err = q.probeMajority(q.store.Servers(), protocol.Probe{Term: r.term}, anyAnswer)
	close(r.done)
}

func anyAnswer(protocol.ProbeAnswer) error { return nil }

// ConfirmedBy probes the given voters, and returns nil if a majority of them knows of no later term. Before a change of
// the voters, that shows that the next ones have a quorum (P38).
func (l *Leader) ConfirmedBy(term uint64, voters []cluster.Server) error {
	return l.quorum.probeMajority(voters, protocol.Probe{Term: term}, anyAnswer)
}

// lastConfirmation returns a time after which no majority confirmed a leader of an earlier term: no lease of such a
// term began later (P6). If the voters have changed since, the majorities of then and now may have no voter in common,
// so the time of that change counts, too.
func (q *quorum) lastConfirmation(term uint64) (last time.Time, err error) {
	err = q.probeMajority(q.store.Servers(), protocol.Probe{Term: term, Before: true}, func(a protocol.ProbeAnswer) error {
		if a.Before == nil {
			return errNoConfirmationTime
		}
		last = protocol.Latest(last, time.Now().Add(-*a.Before))
		return nil
	})
	return protocol.Latest(last, q.votersSince()), err
}

// NoteVoters notes whether the voters have changed, which this node must know if it is elected (P6). Call it often, or
// a change and its opposite would go unseen.
func (l *Leader) NoteVoters() { l.quorum.votersSince() }

// votersSince notes the present voters, and returns when this node last saw them change.
func (q *quorum) votersSince() time.Time {
	var now []string
	for _, s := range cluster.Voters(q.store.Servers()) {
		now = append(now, s.ID)
	}
	slices.Sort(now)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.since.IsZero() || !slices.Equal(now, q.voters) {
		q.voters = now
		q.since = time.Now()
	}
	return q.since
}

// probeMajority probes the voters among the servers, and passes each reply to take. It returns nil as soon as take has
// accepted the replies of a majority. The other replies are still read, because an abandoned call costs its connection.
func (q *quorum) probeMajority(servers []cluster.Server, p protocol.Probe, take func(protocol.ProbeAnswer) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), q.timing.Lease/2)
	p.Nonce = q.nonce.Add(1)
	p.Leader = q.node
	var asking sync.WaitGroup
	voters := 0
	type result struct {
		protocol.ProbeAnswer
		err error
	}
	results := make(chan result, len(servers))
	for _, s := range servers {
		if s.Voter {
			voters++
			asking.Go(func() {
				a, err := q.probeOne(ctx, s.ID, s.Addr, p)
				results <- result{a, err}
			})
		}
	}
	go func() {
		asking.Wait()
		cancel()
	}()
	yes, last := 0, errNoVoter
	for range voters {
		r := <-results
		if r.err == nil {
			r.err = take(r.ProbeAnswer)
		}
		if r.err != nil {
			last = r.err
			continue
		}
		yes++
		if yes > voters/2 {
			return nil
		}
	}
	return fmt.Errorf("%w: %d of %d: %w", errNoQuorum, yes, voters, last)
}

// probeOne probes one voter, which may be this node.
func (q *quorum) probeOne(ctx context.Context, id, addr string, p protocol.Probe) (protocol.ProbeAnswer, error) {
	p.Voter = id
	if id == q.store.ServerID() {
		return q.voter.Answer(p)
	}
	var a protocol.ProbeAnswer
	if err := q.peers.Call(ctx, addr, protocol.PathProbe, p, &a); err != nil {
		return a, err
	}
	if a.Term > p.Term || a.Nonce != p.Nonce {
		return a, fmt.Errorf("probe of term %d: voter answers for term %d", p.Term, a.Term)
	}
	return a, nil
}
