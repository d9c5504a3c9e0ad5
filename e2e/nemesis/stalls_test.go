package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/e2e/lab"
)

// Stalls are added to the bound. A long one allows it twice.
func TestAllowanceAddsStallsToTheBound(t *testing.T) {
	const lease, bound = 300 * time.Millisecond, 900 * time.Millisecond
	now := time.Now()
	stall := func(length time.Duration) lab.Stall { return lab.Stall{From: now, To: now.Add(length)} }
	for want, stalls := range map[time.Duration][]lab.Stall{
		bound:                          nil,
		bound + 50*time.Millisecond:    {stall(20 * time.Millisecond), stall(30 * time.Millisecond)},
		2*bound + 200*time.Millisecond: {stall(200 * time.Millisecond)},
	} {
		assert.Equal(t, want, allowance(stalls, lease, bound), "%v", stalls)
	}
}

// I5: a command that succeeded is lost if neither its value nor that of a later command is there.
func TestSettings(t *testing.T) {
	w := setting{sure: ""}
	w.attempt("n1", "n1")
	w.acknowledged()
	w.attempt("n2", "n1")
	for value, want := range map[string]bool{"n1": true, "n2": true, "": false, "n3": false} {
		assert.Equal(t, want, w.allows(value), "whether %q is allowed", value)
	}
	w.found("n1")
	assert.True(t, w.allows("n2"), "an attempt that may be late is not allowed")
	w.tried = w.tried.Add(-lateBy)
	w.found("n1")
	assert.False(t, w.allows("n2"), "an attempt that failed is still allowed")
}

func TestAMoveByHandReplacesAPinBesideALateCommand(t *testing.T) {
	w := setting{sure: "n1"}
	w.attempt("n2", "n1")
	w.replaced("")
	for value, want := range map[string]bool{"": true, "n2": true, "n1": false} {
		if w.allows(value) != want {
			t.Errorf("%q allowed: %v", value, !want)
		}
	}
}
