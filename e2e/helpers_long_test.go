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
