// Package sim runs a whole cluster in one testing/synctest bubble, under random faults, and checks
// what every kernel accepts at every moment. Its code is all in tests.
//
// Real: coordinator; raftstore with its state, forming, joining, membership, log and transport
// repairs; hashicorp/raft. Models: the kernel (a map with its index, and a lease that ends by
// itself), the disk, the network, each node's clock, and processes that are stopped, killed and
// started again.
//
// # What is checked
//
//   - I1, at every change of any kernel's map or lease: no two kernels open one bucket. A node that
//     nobody can reach counts, too. Where clients send packets, at each packet: no two nodes answer
//     one flow, whatever was queued, asked about and accepted meanwhile (rule P24).
//   - I2: no bucket is without an opener for longer than the bound after one fault, while a
//     majority of the voters lives and a node can take the bucket. After several faults at once,
//     a bound counts from the last repair (recovery_test.go), and the cluster must come to rest again.
//   - I3, where clients send packets: no kernel gives up a flow that lasts, or resets another
//     node's, without an excuse. excuses_test.go lists the excuses of all checkers.
//   - I4: no kernel goes back to an older map under a lease.
//   - I5: acknowledged commands are in every node's state when the cluster is at rest, and all
//     states of one index are equal.
//
// docs/limits.md has the bounds of I2. Most are 4 L and 250 ms. It takes L and a little until the lease
// has ended, as much again for the wait after an election whose beginning nobody knows (P6), and an
// election (0.45 L until it begins; two rounds with split votes are counted in). 250 ms are for what
// does not depend on the lease. A disk or a kernel that hangs is found by its effect first (P5, P10:
// 2 L each), so its bound is 7 L and 250 ms. So is the bound for a node that is cut off in part. While links lose or
// delay messages there is no bound: it counts from their repair. For a node that does not come back from
// its restart, a part of the restart lease comes on top: it ends earlier than it is waited for.
//
// One cluster of four has a witness. Clients send packets in campaigns and hunts, and in one script of four.
// There, a bucket whose
// flows are still asked about (P24) does not count as open, and the bounds of I2 are a lease longer
// for the fault, and for each command that may move the bucket again.
//
// The handshakes that agents sample are a model of their own, with clients only while a fault or a script wants them.
//
// With -sim.unicast, clients send to one node's MAC, and kernels relay. A bucket then counts as open only
// where its frames arrive. There are more faults: isolated ports, a new MAC, and a change of the mode.
//
// Machines also come from the past: with an older disk, as a clone, or after a recovery (past_faults_test.go).
//
// The name of a scripted test ends with the codes of the rules without which it fails.
//
// # The hunt
//
// `make sweep` makes random faults on all cores, until there were BURSTS bursts (default 2000). A burst is 3 to 14
// faults within a few seconds, after which the cluster must come to rest. Run the hunt after every change of the
// protocol. It prints its seed; SEED=N repeats it, MINUTES=5 ends it early, and TESTFLAGS=-sim.only=disk selects faults
// by name. It goes on after a violation. With TESTFLAGS=-short, as in CI, it uses one core, clusters live for 25 s, and
// each kind of cluster runs at least once.
//
// Each cluster has clients and the default lease, and lives for three simulated minutes. Clusters of 2, 3 and 5 nodes
// take turns, in four modes: multicast, unicast, `active: one`, and failing servers with `move_when: idle`. Some have a
// witness, udp_repeat, or two nodes with `fence`, and half come from `init` and `join`. Two of three have the keys that
// `init` writes: a web and a DNS service with `survive`, beside a database with `fence`. The model does not tell
// `stealth` from multicast. It fails if the cluster would fall back to unicast while some port passes the cluster MAC.
// Half of those with `active: one` have `role_by: hook`, a second address, and servers that are slow, crash or refuse
// to stop. Further clusters of 2 to 5 nodes have a database with data, which ends, recovers or is overloaded. It is
// managed as by Sentinel, by Patroni or by hand. No client may reach a primary that lacks a write which was
// acknowledged since its promotion, and I2 applies to a sole primary with all writes. No node is taken out there.
// Panics and wrong config files are not modelled.
//
// Three schedules take turns. Within 187 clusters, each size and mode has met each of them. Of 11 clusters:
//
//   - 5 have `bursts`: One burst follows another.
//   - 5 have `long-bursts`: Each burst begins during a long fault, so it meets a failover, the end of a grace, or a
//     repair.
//   - 1 has mostly single faults: A third of the faults come alone and outlast their bound, most of them also the
//     grace. The cluster lives on until it has had that share.
//
// Each burst also tests I2: its bound (docs/internals/protocol.md) counts from the last repair. Two nodes may serve one
// bucket only if one of them claims, and either a fault is between these two, or the claimant has just begun and has
// missed a change (docs/quorum.md).
//
// Bursts change the cluster, too, also one of two nodes (changes_test.go):
//
//   - quorum_loss: All services get `fence` for a while. The leader's status must name each failed member that has
//     missed it.
//   - `join`: Up to two nodes join, in the last third of a cluster's life.
//   - `forget`: The forgotten node may return with its old disk, and then joins with an empty one.
//
// One step in ten makes such a change while a node is off or has no TCP. Then the others lose power, and a burst
// begins.
//
// Two sites of seven have a second uplink. Where the services name ports, the agents read a model of the firewall, and
// on some sites on_role opens the port. A second uplink, a VPN beside local clients and a reload of the rules must move
// nothing.
//
// One step in ten has a switch reboot on a healthy site: no machine fails, and nobody runs a command. Its ports open at
// different times, and some nodes have a guest as a client. Then a node may lose a connection or a role only if it was
// away for the grace while clients could reach another node (healthy_site_test.go). That check also judges each single
// fault of a port.
//
// One step in twenty, where a node may claim, takes a node out, lets the others lose power, runs `earshot in` there,
// and begins a burst.
//
// One step in twenty brings a machine from the past into a cluster at rest: one or two older disks, a wrong clock, a
// clone, nodes that a recovery gave up, or a forgotten node that recovers itself. The cluster must be `healthy` within
// 30 s, and then manage an ordinary failover. TESTFLAGS=-sim.only=past makes these faults frequent. Snapshots with RAM
// are not modelled.
//
// A run ends with its bursts, its changes of each kind, its CPU time, and the bursts for each second of that. It fails
// if it has judged no flow. It also counts each excuse: a reason for which a checker let something pass
// (excuses_test.go). Each quotes the words of the rule or the manual that allow it, and a test looks them up. A count that
// grows after a change may hide a fault. Delete an excuse that no hunt and no test needs.
//
// The model decides whether a node has really failed: its machine went off, it lost its disk, or it lacked its lease or
// port for longer than the grace. A connection that any other death breaks violates I3, and so does a UDP flow that
// moves for no reason that I3 names. Of five clusters, one has a grace of two leases, and one has none.
//
// An active node may reset its connections only if the log has moved the role, or if that node has had a fault since
// the cluster was at rest (role_cuts_test.go). A fault of a standby is no reason, and nor is a restart of its own agent
// while it serves.
//
// # The search of orders
//
// Random faults seldom make a long order, such as a node that misses a command and then boots first. So beside the
// hunt, `make sweep` tries all orders of a few coarse steps (orders_test.go). The cluster rests after each step, and an
// order has at most one command: `join`, `forget`, or quorum_loss=fence. The search is breadth first, and merges orders
// after which all nodes have the same views, claims and leases. It checks I1 and I8. It judges no gap, and finds no
// race of milliseconds. The sites have these steps beside the command:
//
//   - `two` nodes with last_node: power off and on, loss of TCP, to a depth of 6.
//   - `two-db`, which also has a service with `active: one` and `survive`: power, to a depth of 6.
//   - `three`, `three-db`: power, to a depth of 5.
//
// That takes five minutes of CPU time. Each site ends with the number of orders that needed an excuse, and the longest
// overlap after a missed change (docs/quorum.md) outside a partition. With `-short`, as in CI, the search begins
// after a missed change, and makes three steps of power. MINUTES ends it early, too, and TESTFLAGS=-sim.orders=false
// leaves it out.
//
//	go run ./internal/devtools/seeded ./coordinator/sim -timeout=0 -v -run 'TestOrders/two$' -sim.orders -sim.depth=3 -sim.steps='off on crash pause beacons tcp fence'
//	go run ./internal/devtools/seeded ./coordinator/sim -v -run 'OneOrder/two$' -sim.debug -sim.order='off b, forget b, off a, on b, on a'   # a is the first leader
//
// # Commands
//
// TestSequencesOfCommands types random commands, with deaths of nodes between them. After each, the plan must have been
// true, other services must have kept their clients, and the undo must restore the services. -sim.sequences=10000 gives
// it more. Its services have no health checks.
//
// # Be aware
//
//   - A seed repeats a run only under internal/devtools/seeded. With plain go test,
//     the order of goroutines and Raft's random times differ each time.
//   - A process that is stopped gets no further than its next call outwards. Its timers still run
//     until then. Raft's next step is a line in its log, so a stopped leader still leads when it
//     goes on.
//   - A wrong clock is modelled as a kernel whose leases last up to a hundredth longer than they
//     should. Leaders count right. A wrong wall clock only gives a process its number.
//   - How the kernel installs a lease (rule P8), and what its rules do with a packet, are models of
//     package nft's.
//   - A goroutine that waits for a mutex keeps the bubble's time from passing. If the holder of the
//     mutex waits for time, the run stands still. That ends the program, with its seed.
package sim
