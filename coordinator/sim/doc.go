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
// docs/failover.md has the bounds of I2. Most are 4 L and 250 ms. It takes L and a little until the lease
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
// Beside random faults, a search tries all orders of a few coarse steps (orders_test.go).
//
// The name of a scripted test ends with the codes of the rules without which it fails.
//
// Be aware:
//   - A seed repeats a run only under internal/devtools/seeded: see docs/internals/contributing.md. With plain go test,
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
