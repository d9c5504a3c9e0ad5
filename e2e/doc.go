// Package e2e tests Earshot as its users run it: real agents in a lab's network namespaces, with
// real HTTP servers and clients. A capture on the client's wire shows which node answered. A test
// names the invariants that it checks (I1 and others, see docs/internals/protocol.md).
//
// Short tests run side by side (t.Parallel). Long ones (longTest) run alone, and not with -short.
//
// Run the tests as root with `go test ./e2e`, and the short ones alone with `-short`. EARSHOT_BIN
// names a program to test; by default it is built from this module. Two tests run longer with a
// flag: `-querier 2m` and `-badfor 1m`.
package e2e
