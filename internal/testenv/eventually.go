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
