package protocol

import (
	"errors"
	"fmt"
	"time"

	"earshot/raftstore/cluster"
)

// The shortest and the longest lease that can be configured.
const (
	MinLease = 60 * time.Millisecond
	MaxLease = 10 * time.Second
)

// Gatherings is how many rounds of requests would fit into a lease.
const Gatherings = 60

// LoadRound is the time between two moves because of load. A run queue is smoothed over less than
// that, so each move is made with the effect of the last one known.
const LoadRound = 10 * time.Second

// errLease is wrapped by the error for a lease that cannot be kept.
var errLease = errors.New("impossible lease")

// Timing has all times of the protocol. They follow from the lease.
type Timing struct {
	// Lease is how long a node may serve without hearing from the leader: L.
	Lease time.Duration
	// FormerLeaderWait is how long a new leader waits for the former leader at least, from when it can grant leases.
	// After a long election all leases have expired, but the former leader may live and needs time to ask (P6).
	FormerLeaderWait time.Duration
	// margin is how much sooner than others expect a node stops serving. The kernel's timers are late by less than that
	// (P1).
	margin time.Duration
	// Renew is the time between two renewals.
	Renew time.Duration
	// Gather is how long the leader collects requests at most, before it probes the voters for all of them at once
	// (P2).
	Gather time.Duration
	// Tick is how long a commit may take before the leader considers stepping down. While a node is silent, the leader
	// proves that often that it can commit (P10).
	Tick time.Duration
	// AskNewBuckets is how long a new owner asks the former owners about each flow of a bucket.
	AskNewBuckets time.Duration
	// RestartLease is how long the kernel may serve while the agent restarts.
	RestartLease time.Duration
}

// NewTiming derives all times from the lease and from the kernel's tick, to which its timers round
// up.
func NewTiming(lease, jiffy, restartLease time.Duration) (Timing, error) {
	if lease < MinLease || lease > MaxLease {
		return Timing{}, fmt.Errorf("%w: %v (use %v to %v)", errLease, lease, MinLease, MaxLease)
	}
	margin := max(lease/10, 2*jiffy+time.Millisecond)
	if lease < 6*margin {
		return Timing{}, fmt.Errorf("%w: %v is too short for this kernel's timers, which tick every %v (use %v or more)",
			errLease, lease, jiffy, 6*margin)
	}
	return Timing{
		Lease:            lease,
		FormerLeaderWait: lease / 2,
		margin:           margin,
		Renew:            lease / 6,
		Gather:           lease / Gatherings,
		Tick:             2 * lease,
		AskNewBuckets:    lease,
		RestartLease:     restartLease,
	}, nil
}

// HoldFor is how long a node may serve by a lease, from when it asked for it. The margin also covers a clock that is
// being corrected: chrony changes its rate by up to a twelfth (maxslewrate), which matters for long leases such as the
// restart lease.
func (t Timing) HoldFor(lease time.Duration) time.Duration { return lease - max(t.margin, lease/10) }

// DeadAfter is how long the leader waits for a node, from the request that it granted, before it gives the node's
// buckets away. No node serves them meanwhile, so the wait is short: what the kernel's timers are late by is in the
// node's own margin. The clocks' rates differ by less than 1 %.
func (t Timing) DeadAfter(lease time.Duration) time.Duration { return lease + lease/50 }

// FlowOwnerAskedFor is how long after a release the new owners may still ask the former owner about flows: each for its
// own lease, and some time for the way.
func (t Timing) FlowOwnerAskedFor(st *cluster.State) time.Duration {
	longest := t.AskNewBuckets
	if longest == 0 {
		return 0 // no node can ask
	}
	for _, n := range st.Nodes {
		if !n.Failed {
			longest = max(longest, n.Lease)
		}
	}
	return longest * 3 / 2
}

// bucketsInASecond is how many buckets a busy kernel changes at least.
const bucketsInASecond = 10_000

// WriteTime is how long a kernel may take to change that number of buckets.
func WriteTime(buckets int) time.Duration {
	return time.Duration(buckets) * time.Second / bucketsInASecond
}

// SlowMap is the time from which a kernel's update counts as slow, not counting WriteTime. A few such updates in a row
// outlast a lease (P5).
func SlowMap(lease time.Duration) time.Duration { return lease / 3 }

// SlowWrite is the time from which a write to a disk may keep a node behind the map (P5).
func SlowWrite(lease time.Duration) time.Duration { return lease / 8 }

// ShortestLease is the shortest lease of a living node. The leader must renew even that lease in time.
func (t Timing) ShortestLease(st *cluster.State) time.Duration {
	shortest := t.Lease
	for _, n := range st.Nodes {
		if n.Lease > 0 && !n.Failed {
			shortest = min(shortest, n.Lease)
		}
	}
	return shortest
}

// VoterGone is how long a voter may be dead before another server gets its vote. A restart, or a
// repair at which somebody is working, takes less.
func (t Timing) VoterGone() time.Duration { return max(200*t.Lease, time.Minute) }

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
