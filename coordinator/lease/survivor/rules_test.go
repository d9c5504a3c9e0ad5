package survivor

import (
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/stretchr/testify/assert"
)

// The times of the rules, copied from the package comment. No test takes them from the product.
const (
	ms = time.Millisecond

	L = 300 * ms
	B = L / 6
	T = L + 4*B
	G = 4 * B

	holdTime      = L - L/10         // how long the kernel keeps a lease
	quietPeriod   = 3 * L            // L1
	noticePeriod  = L + 2*G          // L4
	claimMemory   = 2*L + G          // L5
	commitTimeout = 50 * L           // L7
	firstHoldDown = 30 * time.Second // H5
)

// The actions in this file assert what -update must not change: the times of the rules, and whether a node serves.
// They see the events of all topics since the last restartClock.

// timesOf returns when an event has happened.
func (a *fakeAgent) timesOf(text string) (times []time.Duration) {
	defer a.lock()()
	for _, e := range a.events {
		if e.text == text {
			times = append(times, e.at)
		}
	}
	return times
}

// ruleHint is the message of an action. It names the line that has made the action, which runs later and elsewhere.
func ruleHint(event string) string {
	for depth := 1; ; depth++ {
		_, path, line, _ := runtime.Caller(depth)
		if file := filepath.Base(path); file != "rules_test.go" {
			return fmt.Sprintf("%s:%d: the times of %q follow from a rule, so -update cannot mend this", file, line, event)
		}
	}
}

// assertAt asserts that an event has happened at these times, and at no others.
func assertAt(text string, times ...time.Duration) action {
	hint := ruleHint(text)
	return func(a *fakeAgent) { assert.Equal(a.t, fmt.Sprint(times), fmt.Sprint(a.timesOf(text)), hint) }
}

// assertEvery asserts the times of an event within a span.
func assertEvery(text string, period, from, until time.Duration) action {
	hint := ruleHint(text)
	return func(a *fakeAgent) {
		var want []time.Duration
		for at := from; at <= until; at += period {
			want = append(want, at)
		}
		got := slices.DeleteFunc(a.timesOf(text), func(at time.Duration) bool { return at < from || at > until })
		assert.Equal(a.t, fmt.Sprint(want), fmt.Sprint(got), hint)
	}
}

func assertEvent(text string) action {
	return func(a *fakeAgent) { assert.NotEmpty(a.t, a.timesOf(text), "%q has not happened", text) }
}

func assertNever(text string) action { return assertAt(text) }

// assertAnswer asserts the last answer of a query.
func assertAnswer(text string) action {
	return func(a *fakeAgent) {
		defer a.lock()()
		assert.Contains(a.t, slices.Collect(maps.Values(a.states)), text)
	}
}

// assertClaim asserts that one claim has begun to serve. A claim that no such action follows fails its scenario.
func assertClaim(a *fakeAgent) {
	defer a.lock()()
	assert.Equal(a.t, 1, a.unassertedClaims, "the number of claims that have begun to serve")
	a.unassertedClaims = 0
}

func assertClaimAt(at time.Duration) action { return do(assertClaim, assertAt(serveByClaim, at)) }

var assertRevoked = assertEvent(revokeLease)
