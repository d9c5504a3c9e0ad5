package testenv

import (
	"testing"
	"time"
)

// Eventually polls until met holds. The limit is long, because the machine may be busy with other tests.
func Eventually(t testing.TB, what string, met func() bool) {
	t.Helper()
	const limit = 2 * time.Minute
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(limit); !met(); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

// WithGrowingTimeout is for a program that must get somewhere before a timeout ends it. It calls try with twice the
// timeout until that reports success, so the machine's speed decides nothing.
func WithGrowingTimeout(t testing.TB, what string, try func(timeout time.Duration) bool) {
	t.Helper()
	timeout := 100 * time.Millisecond
	Eventually(t, what, func() bool {
		timeout *= 2
		return try(timeout)
	})
}
