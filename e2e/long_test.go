package e2e

import "testing"

// onlyInStories skips a test with -short.
func onlyInStories(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long test: run it with make stories")
	}
}

// longTest skips a test with -short, and otherwise runs it beside the other tests. It stands in place of t.Parallel.
func longTest(t *testing.T) {
	t.Helper()
	onlyInStories(t)
	ensureParallel(t)
}

// ensureParallel is t.Parallel for a helper, whose test may have begun already.
func ensureParallel(t *testing.T) {
	// If it held places while it waited for its turn, all tests that have their turn might wait for these places.
	if hasPlaces(t.Name()) {
		return
	}
	defer func() { // package testing says only by a panic that a test is parallel
		if p := recover(); p != nil && p != "testing: t.Parallel called multiple times" {
			panic(p)
		}
	}()
	t.Parallel()
}

// aloneTest is longTest for a test that needs an idle machine. Its subtests cannot be parallel. The times of these
// tests add up, so prefer longTest with a heavy lab.
func aloneTest(t *testing.T) {
	t.Helper()
	onlyInStories(t)
	takePlaces(t, placeCount())
}

// inFull is for the tests of the main promises, which also run with -short. Then they do less. It stands in place of
// t.Parallel.
func inFull(t *testing.T) bool {
	t.Parallel()
	return !testing.Short()
}

func TestOnlyATestWithoutPlacesBecomesParallel(t *testing.T) {
	t.Parallel()
	// t.Run returns before a parallel subtest goes on.
	isParallel := func(before func(*testing.T)) bool {
		wentOn := make(chan bool, 1)
		t.Run("", func(t *testing.T) {
			before(t)
			ensureParallel(t)
			wentOn <- true
		})
		return len(wentOn) == 0
	}
	if isParallel(func(t *testing.T) { takePlaces(t, lightLab) }) {
		t.Error("a test waits for its turn with places")
	}
	if !isParallel(func(*testing.T) {}) || !isParallel((*testing.T).Parallel) {
		t.Error("a test without places is not parallel")
	}
}
