// Command nemesis injects faults into a cluster on the real kernel, under load, and checks these
// rules after each fault:
//
//   - no two nodes accept new flows of one bucket at the same time (I1)
//   - no bucket is without a node for longer than a bound (I2)
//   - no node resets a connection of another one, unless that has lost its power or was away for
//     the grace (I3)
//   - no command is lost that succeeded meanwhile (I5)
//   - with -one, no node serves after another one has begun to (I8), and in a planned move no server
//     starts before the last one has stopped (rule R4)
//   - with -one, the active node loses no connection, unless the role moves or that node has a fault
//   - the status never says "healthy" while clients have failed for 5 s
//
// Run it as root. It needs nft, which `go run ./e2e/withtools COMMAND` installs for one run:
//
//	go run ./e2e/nemesis -faults 300 -seed 7
//	go run ./e2e/nemesis -minutes 60
//	go run ./e2e/nemesis -nodes 2 -faults 300
//	go run ./e2e/nemesis -one -faults 300
//	go run ./e2e/nemesis -last-node -faults 100
//	go run ./e2e/nemesis -kills 200
//	go run ./e2e/nemesis -lease 2s -frames 10000000
//
// The last one injects no fault: it moves buckets all the time, and counts in the nodes' kernels who
// would answer each frame. That must be one node. The lease is longer than a busy machine stops, because
// nobody answers without one.
//
// A fault that the matrix has too comes from e2e/internal/fault. The others need the agents' own segment, random steps,
// a faulty disk or the servers of this tool.
//
// It does not trust the agents. Package kernelwatch reads from each node's kernel which buckets the
// node has, and until when its lease lasts. A capture on the client's wire (load.Capture) finds
// questions that two nodes answered, even if the client noticed nothing.
//
// Be aware:
//   - The time of a kernel's change is known to within 1 to 2 ms, and less exactly on a busy
//     machine. The tool prints how exactly. It reports only overlaps that are certain, so it can
//     miss a very short one.
//   - The end of a lease is known to within another 4 ms, because the kernel's timers count in
//     jiffies.
//   - A node without a cable still accepts flows as far as its kernel knows. The failover part of
//     e2e/bench measures what its clients notice.
//   - If this machine did not run a process that was ready to run (stalls.go), the bound grows by
//     that time. Overlaps are never excused.
//   - Of two nodes, each survives the other, and its segment may fall into halves. Then each node
//     has to answer all of its clients. When the halves are joined, both may answer for a moment,
//     and have to agree within a second. No fault keeps the nodes apart while clients reach both:
//     then both answer, as docs/quorum.md says.
//   - With -last-node, a node whose ports are blocked may have a lease beside the others. Only the
//     capture shows that it answers nobody.
//   - Some faults take the quorum away on purpose. Their gaps count from the repair, or from the
//     fault if it lasts long enough for a claim (outages.go). Overlaps are always checked.
//   - The clients' connections are short, so few are open when a fault begins.
package main
