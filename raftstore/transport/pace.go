package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pace decides when Raft's timeouts are over.
//
// Raft looks at its timeouts at random times. So a leader wakes up for each follower alone, and the
// followers notice at different times that their leader is dead. Then nobody gets a majority until
// the last of them has noticed. With a timer of its own, pace has a leader send all heartbeats at
// once, and all followers miss it at the same time. Raft's own timers remain, and seldom fire.
//
// Raft cannot be told to look at a timeout. But it does so whenever one becomes shorter.
type pace struct {
	lease     time.Duration
	writeTime func() time.Duration // of this node's disk; nil: it is fast

	mu       sync.Mutex
	raft     timeouts // nil until Attach
	role     raft.RaftState
	followed bool // a follower's leader lives
	election time.Duration
	forDisks time.Duration // added to the election of a candidate
	next     *time.Timer   // the next heartbeats of a leader; the end of a follower's wait for a heartbeat
}

// timeouts gives access to the timeouts of a running Raft.
type timeouts interface {
	State() raft.RaftState
	LastContact() time.Time // of a follower with its leader
	ReloadableConfig() raft.ReloadableConfig
	ReloadConfig(raft.ReloadableConfig) error
}

// beat is the time between two heartbeats of a leader.
func (p *pace) beat() time.Duration { return p.lease / 7 }

// patience is how long a follower waits for a heartbeat before it looks for another leader. A longer wait would make
// failovers longer: a new leader waits for half a lease, and the leases of the dead leader's time end a lease after its
// last heartbeat.
func (p *pace) patience() time.Duration { return p.lease * 9 / 20 }

// attach says that Raft has started.
func (p *pace) attach(r timeouts) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.raft = r
	p.enter(r.State())
}

// changeRole says that Raft has another role.
func (p *pace) changeRole(role raft.RaftState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.raft != nil {
		p.enter(role)
	}
}

// enter begins a role. The caller has the lock.
func (p *pace) enter(role raft.RaftState) {
	p.role, p.followed, p.forDisks = role, false, 0
	p.set(0)
	if role == raft.Leader {
		p.wait(p.beat())
	} else {
		p.wait(p.patience())
	}
}

// wait has due called after a time. It takes a new timer, because the process would also wake up at
// the time from which an old one was put off. The caller has the lock.
func (p *pace) wait(d time.Duration) {
	if p.next != nil {
		p.next.Stop()
	}
	p.next = time.AfterFunc(d, p.due)
}

// heard says that a follower has got a heartbeat.
func (p *pace) heard() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.raft == nil || p.role != raft.Follower {
		return
	}
	p.wait(p.patience())
	if !p.followed {
		p.followed = true
		p.set(0)
	}
}

// due is called when the timer fires.
func (p *pace) due() {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.raft == nil:
	case p.role == raft.Leader:
		p.wait(p.beat())
		p.look()
	case p.followed:
		if silent := time.Since(p.raft.LastContact()); silent < p.patience() {
			p.wait(p.patience() - silent) // it has sent news meanwhile
			return
		}
		p.followed = false
		p.set(0)
	}
}

// look has Raft look at its timeouts. The caller has the lock.
func (p *pace) look() {
	p.set(time.Nanosecond)
	p.set(0)
}

// elect starts an election on a follower that has heard no leader since it started.
func (p *pace) elect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.raft != nil && p.role == raft.Follower {
		p.look()
	}
}

// set sets Raft's timeouts, and makes them longer by more. The caller has the lock.
func (p *pace) set(more time.Duration) {
	c := p.raft.ReloadableConfig()
	switch {
	case p.role == raft.Leader && p.writeTime != nil && p.writeTime() > p.beat()/2:
		c.HeartbeatTimeout = 5 * p.beat() // Raft does not look while it writes, so its own timers must do
	case p.role == raft.Leader:
		c.HeartbeatTimeout = 10 * p.beat() // Raft sends a heartbeat in a tenth of it to a fifth
	case p.followed:
		c.HeartbeatTimeout = p.lease
	default:
		c.HeartbeatTimeout = HeartbeatTimeout(p.lease)
	}
	c.HeartbeatTimeout += more
	c.ElectionTimeout = max(p.election+p.forDisks, c.HeartbeatTimeout) // Raft asks for that
	_ = p.raft.ReloadConfig(c)                                         // never fails: no timeout is below the configured one
}

// setElectionTimeout implements electionTimer, for elections that begin from now on.
func (t *Transport) setElectionTimeout(d time.Duration) {
	p := &t.pace
	p.mu.Lock()
	defer p.mu.Unlock()
	p.election = d
	if p.raft != nil {
		p.set(0)
	}
}

// allow implements electionAllowance. A candidate's timer starts again.
func (p *pace) allow(more time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.raft != nil && p.role == raft.Candidate && p.forDisks != more {
		p.forDisks = more
		p.look()
	}
}

// stop ends the timer.
func (p *pace) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next != nil {
		p.next.Stop()
	}
	p.raft = nil
}
