// Package machine has the watchers of one node that move no buckets. They warn, or they measure for the status.
//
//   - [Disk] warns of a full, hung or slow disk. It ends the agent in one case: the node has the only vote of two,
//     cannot serve, and cannot write. Its peer can claim only when that agent is gone.
//   - [Resources] warns of little disk space, a full conntrack table, a lost listen address and a stale key file.
//   - [OtherClusters] greets the clients' network, and finds machines that serve a virtual IP without this cluster's
//     consent. sides.go ranks the two sides of such a split brain, so that both name the same nodes to stop.
//   - [Traffic] turns the kernel's counters into rates, keeps the chart of the status page, and notes uneven load.
//   - [ForeignFrames] measures how many frames of other nodes' clients this node has to drop.
//   - warnings.go, losses.go and fences.go make warnings from the state and the kernel, and keep nothing. The kernel's
//     watch reports an address conflict until 45 s after its end.
//
// Each watcher has a Run that looks at its own pace, under the supervisor, and methods that return the last findings.
// Each renewal of the lease calls some of these methods, so they never wait. The watchers share no lock.
package machine
