// Package incarnation numbers the processes of a node, so that peers can tell the running agent from an earlier one
// (V1).
//
// Peers ignore what is older than the newest message that they have of a node. So a late or recorded message does
// nothing. But a clone, an old disk or a snapshot gives a node another life, and leaves the peers with a number that
// the running agent has not reached. They report that number, and the agent takes a higher one, as in SWIM. A recording
// cannot do that.
package incarnation

import (
	"crypto/rand"
	"encoding/binary"
	"math"
	"sync"
	"time"
)

const (
	// gap leaves a process the numbers after its own, for Increment.
	gap = 1 << 20
	// spread is the range of a number's random part. As nanoseconds it is shorter than a restart: the first
	// release numbers its processes by the clock alone.
	spread = 1 << 24
	// latestClock, in the year 2116, leaves room above the number of any clock.
	latestClock = 1 << 62
	// highest can still be passed without an overflow.
	highest = math.MaxInt64 - 1<<40
)

// Random comes from the kernel. A generator in the process would repeat itself after a rollback with RAM.
func Random() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// above returns a higher number. Its random part keeps two copies of a machine apart.
func above(n int64) int64 { return n + gap + int64(Random()%spread) }

// First is the number of a process that starts after the saved one. The clock is a guess at what peers remember,
// which spares a node with an older disk one refusal.
func First(saved int64, now time.Time) int64 {
	return above(max(saved, min(now.UnixNano(), latestClock)))
}

// A Number is the number of the running process. It only rises.
type Number struct {
	// Passed signals that the number has jumped, and should be saved.
	Passed chan struct{}

	mu       sync.Mutex
	value    int64
	passedAt time.Time
}

// New returns the number of a process that starts.
func New(first int64) *Number { return &Number{value: first, Passed: make(chan struct{}, 1)} }

// Load returns the number.
func (n *Number) Load() int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.value
}

// Increment has the process go on as if it had restarted at once (P33).
func (n *Number) Increment() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.value++
}

// Pass takes a number above one that another life of this node has used.
func (n *Number) Pass(used int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if used < n.value || used > highest {
		return
	}
	n.value = above(used)
	n.passedAt = time.Now()
	select {
	case n.Passed <- struct{}{}:
	default:
	}
}

// PassedSince reports whether the process has learned of another life at that time or later.
func (n *Number) PassedSince(t time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.passedAt.IsZero() && !n.passedAt.Before(t)
}

// Remembered is given the process and the number of the newest beacon that a peer has of this node. sent is how many
// this process has sent.
func (n *Number) Remembered(process uint64, beacon, sent uint32) {
	own := int64(process) == n.Load() && beacon <= sent
	if !own {
		n.Pass(int64(process))
	}
}
