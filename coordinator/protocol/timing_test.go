package protocol

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// TestNoLeaseOutlastsTheWaitForIt: the node's clock may be slow by a hundredth, and
// its kernel's timer late by two ticks (P1).
func TestNoLeaseOutlastsTheWaitForIt(t *testing.T) {
	for _, jiffy := range []time.Duration{time.Millisecond, 4 * time.Millisecond, 10 * time.Millisecond} {
		for l := MinLease; l <= MaxLease; l += time.Millisecond {
			timing, err := NewTiming(l, jiffy, 10*time.Second)
			if err != nil {
				continue // too short for such a kernel
			}
			for _, lease := range []time.Duration{timing.Lease, timing.RestartLease} {
				wait := timing.DeadAfter(lease)
				slow := time.Duration(100) // of how much the node's clock loses one
				if lease >= 75*jiffy {
					slow = 12
				}
				if lasts := timing.HoldFor(lease)*slow/(slow-1) + 2*jiffy; lasts > wait {
					t.Fatalf("L = %v, ticks of %v: a lease of %v lasts %v at the most, and is waited for for %v", l, jiffy, lease, lasts, wait)
				}
			}
		}
	}
}

func TestTimingRefusesALeaseThatTimersCannotKeep(t *testing.T) {
	for lease, jiffy := range map[time.Duration]time.Duration{
		59 * time.Millisecond:  time.Millisecond,
		11 * time.Second:       time.Millisecond,
		100 * time.Millisecond: 10 * time.Millisecond,
	} {
		_, err := NewTiming(lease, jiffy, 0)
		assert.ErrorIs(t, err, errLease, "lease %v at a tick of %v", lease, jiffy)
	}
}
