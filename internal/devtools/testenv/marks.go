package testenv

// A mark puts a test into another tier than the rest of its package. The test function itself calls it, in its first
// line. A mark does nothing at run time, so a plain go test runs every test: make finds the marks in the source.
// docs/internals/contributing.md has the tiers of each mark.

// Slow marks a unit test that takes several seconds of CPU time.
func Slow(T) {}

// Smoke marks a test of a main promise, in a package that is too slow to run as a whole for each change.
func Smoke(T) {}

// Race marks a test of e2e that also runs with agents that have the race detector.
func Race(T) {}
