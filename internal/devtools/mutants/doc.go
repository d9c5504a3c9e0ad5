// Command mutants makes small changes in the code that the directory lists names, one at a time, and prints those
// that no test notices:
//
//	mutants [-quick] [-v] [-run PATTERN] [-retry FILE] [PACKAGE...]
//
// It fails unless the lists have a reason for exactly those.
//
// The lists name the code that keeps I1, I5 and I8. Run `make mutants` for the packages that you have changed. CI only
// checks its lists.
//
// It takes all of `lease`, `survivor`, `promise`, `role` and readiness/firewall, the files of coordinator and
// raftstore that connect them, and the deciding functions of other packages. It changes:
//
//   - a condition: forces it, or drops an operand of && or ||.
//   - a count: shifts comparisons and arithmetic by one, and takes one side of `min` and `max`.
//   - a time: drops a margin, and takes the present for a variable that is passed on.
//   - a call or an assignment: deletes it.
//   - a boolean argument: flips it.
//
// Logging, texts, locks and the release of timers are exempt.
//
//	sudo make mutants
//	make mutants PACKAGE=./coordinator/lease MUTANTFLAGS=-quick >report
//	make mutants PACKAGE=./coordinator/lease MUTANTFLAGS='-quick -retry report'     # only the survivors of that run
//	make mutants PACKAGE=./raftstore MUTANTFLAGS='-quick -v -run Store.Promise'   # names the test that notices each change
//
// # How a change is tested
//
// It works on a copy of the source, and runs the package's own tests first. For a new survivor it then runs those of
// coordinator and the simulated schedules of the rules; `-quick` leaves these out. A test notices a change if it fails
// twice, or loops beyond a limit of CPU time. A test that only waits does not count.
//
// # Survivors
//
// Kill survivors with few tests of behaviour: drive the package through its exported methods, and assert on what its
// fakes have recorded. If a change cannot matter, copy the text after SURVIVES: to the package's list in
// internal/devtools/mutants/lists, with the reason. A list begins with what is changed:
//
//   - `*`, file.go: the whole package, or one file.
//   - Function, Type.Method: one function. Add each new one that decides.
//   - -Function: exempts a function that only logs or makes text, and its calls.
//
// Some lists also have a pattern for their tests' names. `make check` fails if a list names code that is gone.
package main
