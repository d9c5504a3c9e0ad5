// Command matrix crosses sites with events on the real kernel, and compares the result with the latest release.
// docs/internals/contributing.md says how to run it.
//
// A cell is one site, from init and join, in one event. Its way through the files:
//
//   - sites.go and events.go list the values of the dimensions, and generate.go combines them into cells.
//   - script.go turns a cell into steps, each with its time bound.
//   - stage.go builds the site, and play.go takes the steps. clients.go, sessions.go and hooks.go observe.
//   - The result is a [record], which store.go keeps. It has observations, and no verdict.
//   - world.go derives from the steps which nodes could serve. judge.go compares that with the record, and
//     exceptions.go has the limits of the rules.
//   - run.go and compare.go decide which cells to play and to repeat, and report.go groups the failures.
//
// Be aware:
//
//   - No cell has an expectation of its own. An event says what it does to a node, and the judge does the rest.
//   - A change of the judge applies to the kept records, too, and a changed script is played anew. After a change
//     of a fault or of the play, give -fresh to the cells that it concerns.
package main
