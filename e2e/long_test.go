package e2e

import "testing"

// longTest skips a test with -short, because it takes long or needs a machine without other load.
func longTest(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long test: run it with make stories")
	}
}

// inFull is for the tests of the main promises, which also run with -short. Then they do less, beside other tests.
func inFull(t *testing.T) bool {
	if testing.Short() {
		t.Parallel()
	}
	return !testing.Short()
}
