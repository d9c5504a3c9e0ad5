// Command seeded runs tests so that a seed decides all that happens in their testing/synctest bubbles:
//
//	seeded [-seed N] PACKAGE... [FLAG...]
//	seeded -sweep FROM-TO PACKAGE... [FLAG...]
//
// It takes the flags of go test. It edits a few lines of Go's runtime with -overlay, for these test binaries only.
//
// # Sweeps
//
// With SEEDS, PACKAGES or `-run`, `make sweep` builds once, runs with `-short`, and goes on after a failure. Once a
// package has passed, it leaves out the tests without a bubble. A test that repeats one schedule on several clusters or
// at several moments (testenv.Repeats) runs one of them for each seed, in turn; so does `make test`, and `make stories`
// runs all. A seed takes one to two minutes of CPU time. A sweep uses one core, so give each core a range of its own.
// Each package has ten minutes; at a low priority beside other work, add TESTFLAGS=-timeout=0.
//
// # How it works
//
// It gives `go test -overlay` edited copies of a few files of the installed Go. The installation does not change, and
// nothing reaches the program, not even one that a test builds. The first run compiles the standard library once more.
// In a bubble, the overlay decides what Go leaves to chance:
//
//   - which goroutine runs: One runs until it blocks. Then the seed picks the next.
//   - `select`, timers of one instant, the order of a map: by the seed.
//   - math/rand, crypto/rand, names of temporary files: by the seed.
//   - who gets a mutex: Real time does not count, nor does a holder in another bubble.
//   - the order in which a context cancels its children: oldest first.
//
// In coordinator/sim, the seed also changes the random faults and delays of every test.
//
// Goroutines switch only where they block, so the overlay finds no data races. `make race`, TESTFLAGS=-race and plain
// `go test` run without it.
//
// # When seeds stop repeating
//
// TestSeedsRepeat in coordinator/sim compares all events and messages of four runs with those in another process;
// -sim.repeat=100 compares more. If it fails, look for code that
//
//   - ranges over a map with pointers or channels as keys, whose order depends on addresses: use a slice;
//   - prints an address, or reads a real file, socket or clock;
//   - shares a variable between bubbles.
//
// # A new Go version
//
// The edits are in overlay.go, and the added files in the directory added. They fit Go 1.27. If a line to edit is gone
// or the result does not compile, the tests run without the overlay and say so once, and a sweep of SEEDS refuses. Fit
// the edit that the message names, then run `go test ./internal/devtools/seeded` and TestSeedsRepeat with 100 seeds.
package main
