// Package spec has the plain values of the data plane: what the kernel of this node is to do, and
// what was found there. Begin here to learn what Earshot does with packets.
//
// A packet to a virtual IP reaches every node, because its frame goes to a MAC that all of them
// listen to. Each node hashes the packet to a bucket, and looks up what to do with the bucket:
//
//	Own         serve: this node owns the bucket
//	TakingOver  queue what may belong to a former owner, until that node has let go
//	TakenOver   serve, but former owners keep the flows that they still have
//	Draining    go on with the flows that this node has: the bucket has a new owner
//	no set      drop: another node serves it
//
// A node without a lease drops all of them, but for the open TCP connections of a service with a grace.
// In the kernel, a service named web has the states of its buckets in the map web_states.
//
// Then read on:
//
//   - [Ruleset] and [Service] are what the kernel is to do. Package rules turns them into rules.
//   - [QueuedPacket] and [Decision] are about packets that this node cannot judge alone.
//   - [Flow], [FlowCount] and [ConntrackUse] are what the kernel knows about flows.
//   - [Finding], [Conflict] and [TestResult] say what is wrong with this node or its network.
package spec
