// Command matrix crosses sites with events on the real kernel, and compares the result with the latest release.
//
// A test is a case that somebody thought of. The matrix generates its cases, and shows whether a change is worse
// anywhere. A cell is one site in one event. `init` and `join` set the site up, with the default lease.
//
//	sudo make matrix                                  # all cells of seed 1; after an interruption, the same command goes on
//	sudo make matrix CELLS='no-route,tunnel standby'  # the cells that have all of these words; a comma means "or"
//	sudo make matrix CELLS=667103                     # replays one cell with each build, and tells what happened each second
//	sudo make matrix SEED=7                           # other cells
//	sudo make matrix MATRIXFLAGS=-names               # lists the cells; -h has the other flags
//
// # Cells
//
// A cell's name has one value of each dimension, with slashes between them. A whole name replays any cell, whatever the
// seed, and several with commas make a run.
//
//   - event: those of e2e/matrix/events.go: faults of machines, switches, firewalls, routes and servers, and harmless
//     events that look like them. Switches and routers that treat multicast as hardware does come later, or
//     `-at-set-up`.
//   - service: active-active with `multicast` or `unicast`; `one` active node, with `fence` and no grace; `one-grace`,
//     with `survive`, the default grace and an on_role that only notifies; `one-hook`, with `role_by: hook` and that
//     grace.
//   - protocol: `http`, `mysql`, and `dns` over UDP, each with the checks that `init` writes. The servers are those of
//     e2e/load.
//   - nodes: `2-nodes`, `3-nodes`, or two and a `witness`.
//   - clients: `local` or `routed`.
//   - rate: `busy` is 40 new connections a second. `rare` is none until the bound is over, so that Earshot has no
//     evidence from clients.
//   - gateway: `gateway`, `no-gateway`, or a `guest-gateway` that loses its power with a node.
//   - course: the event `lasts`, `passes`, `repeats` three times, or is there at a `boot`.
//   - target: it hits the `leader`, a `follower`, or `all`.
//   - role: that node is `active` or a `standby`; `-` for active-active, and for `all`.
//   - follows: `nothing`, the `repair`, `out` of a healthy node, a `move` to the node that was hit, or the `death` or
//     `server-death` of a healthy node.
//   - shape: `plain`, or what real sites have: a `tls-proxy` before the server, a `second-port`, a `second-service`
//     without clients, a server that `binds-late`, or a node that joins with a `management-route` or its
//     `card-in-bridge`.
//
// Each event meets each service on each target and role, and all pairs of values occur. A command follows each lasting
// fault of a standby. The words `one-active`, `active-active`, `stays` (`lasts` or `boot`) and `command` (`out` or
// `move`) select cells, too.
//
// # The judge
//
// An event says what it does to a node. From that the lab knows which nodes may serve, and asks the same four questions
// of every cell. Each has the cases in which the cell fails:
//
//   - served: A node gets no part after the set-up. Some node may serve, and clients fail after the bound of I2
//     (docs/internals/protocol.md) or the time of the check. A harmless event has no bound. Or a dead node's idle
//     connection gets no reset 5 s after the grace.
//   - unharmed: A connection breaks or a role moves, although its node works or is back within the grace. Or a share
//     moves without a fault or a command. Or the mode changes, although the cluster MAC works.
//   - safe: Clients fail after `out` or `move`. Or the command is refused, although it would do no harm, and the status
//     shows no fault or only a route that no client needs.
//   - truthful: The first line of the status or `--nagios` contradicts the clients. An outage of 25 s, or three of
//     10 s, run no critical on_warning. A harmless event pages. A death runs no on_fail.
//
// An exception excuses one kind of cell, and cites the rule that has the limit (e2e/matrix/exceptions.go). It does not
// excuse a regression, unless it stands for a row of the policy (docs/limits.md).
//
// The matrix has these limits:
//
//   - Within a bound, only the length of the outage counts. A busy client tries for 2.5 s, so a cure that is up to 2 s
//     late can pass.
//   - A step ends when clients are served, or 25 s after its bound. So no cell sees a relapse after a hold-down, or the
//     end of a hook's 90 s.
//   - It has no IPv6, no containers and no `role_by: database`. It does not check I1 and I8: the hunt of
//     coordinator/sim and e2e/nemesis do.
//
// # Regressions
//
// A cell that fails is played again, and a third time if the two plays differ. The release plays each cell that does
// not hold today, or has an outage of over 5 s. A regression is a symptom that the release lacks, unless a graver one
// is gone. So is an outage that is twice as long and 5 s longer. Such a cell is repeated side by side, three to five
// times in all. It counts if at most one play of each build goes the other way. Otherwise it is a race, and the report
// has it as `unsteady`. Only a regression, or a site that cannot be set up, fails the command. With MATRIXFLAGS=-whole,
// the release plays all cells.
//
// The report groups the failing cells by the values that they share. bin/matrix.txt has the findings of each cell.
//
// # Records and load
//
// The records of all plays stay in ~/.cache/earshot/matrix, 8 MB for each build. So the release plays a cell once, and
// today's program until its code changes. A change of the judge applies to these records: see it with
// MATRIXFLAGS=-kept. A changed script is played anew. After a change of a fault or of the play, give the cells that it
// concerns MATRIXFLAGS=-fresh.
//
// The run begins with two sites for each CPU, and adds one while a quarter of the CPU time is idle. It takes fewer when
// the machine is saturated. `-parallel` is only the upper limit. A failure is not judged if the lab itself was over
// 0.5 s late. Keep other work off the machine, also at a low priority.
//
// # The files
//
// A cell takes this way:
//
//   - sites.go and events.go list the values of the dimensions, and generate.go combines them into cells.
//   - script.go turns a cell into steps, each with its time bound.
//   - stage.go builds the site, and play.go takes the steps. clients.go, sessions.go and hooks.go observe.
//   - The result is a [record], which store.go keeps. It has observations, and no verdict.
//   - world.go derives from the steps which nodes could serve. judge.go compares that with the record, and
//     exceptions.go has the limits of the rules.
//   - run.go and compare.go decide which cells to play and to repeat, and report.go groups the failures.
//
// No cell has an expectation of its own. An event says what it does to a node, and the judge does the rest.
package main
