package testenv

// A mark puts a test into another tier than the rest of its package. The test function itself calls it, in its first
// line. A mark does nothing at run time, so a plain go test runs every test: make finds the marks in the source.

// Slow marks a unit test that takes several seconds of CPU time. It runs in make integration and make unit, and not
// in make test or make race.
func Slow(T) {}

// Smoke marks a test of a main promise, in a package that is too slow to run as a whole for each change:
//
//   - In coordinator/sim, it runs in make test, and not in make integration.
//   - In e2e, it runs in make test as root, and also in make integration.
//   - In e2e/machines, it runs in CI, and also in make machines.
func Smoke(T) {}

// Race marks a test of e2e that also runs in make race, with agents that have the race detector.
func Race(T) {}
