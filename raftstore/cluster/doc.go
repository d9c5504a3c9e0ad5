// Package cluster is the replicated state of a cluster, and the commands that change it.
//
// A [State] has the cluster's nodes and services. Each [Service] divides its clients into buckets by a hash, and has a
// [Map] with one [Slot] for each bucket. A [Command] is one entry of Raft's log. All nodes apply the same log, so they
// agree on the owner of each bucket. The epoch of a state counts the commands that have changed something.
//
// [State.Apply] is a pure function: no clock, no disk, no network, no goroutine and no lock. command.go lists the
// commands, and each lies in the file of its subject. keys.go has the table of a service's keys, and format.go has
// the numbers of the formats.
//
// Be aware:
//   - States share their maps and slices. Copy one before you write to it.
//   - The JSON names are on the disks of old versions and in their messages. They never change, and some differ from
//     the names in Go.
//   - A new field or command needs a new format. Otherwise older nodes would apply the same log to another state.
//
// # P7: A command that rests on a leader's clock names its term
//
// A leader finds that n2's lease has expired, and is paused before it proposes n2's death. Another leader renews n2's
// lease. The first leader wakes up, and is elected again. Without this rule, its old decision would give away the
// buckets of a node that still serves them.
//
// So such a command names the term in which it was decided. In a log entry of any other term, it does nothing. See
// [sameTerm].
//
// # P12: A move makes the old owner a former owner
//
// Bucket 7 moves from n1 to n2, and soon on to n3. n1 still has connections in it. If the map had only the last move,
// n3 would know nothing of n1, and reset these connections.
//
// So each move adds the old owner to the bucket's former owners. See [Slot.moved]. A node leaves that list only when
// its drain ends, when it dies, or when it gets the bucket back. A new owner opens the bucket only after all former
// owners have released it (P13).
//
// [EndDrain] names the state in which the node found no flows. It leaves out each bucket that has moved since, because
// the node may have got new flows there.
//
// # P14: One entry declares a node dead
//
// A death has several effects. If they were separate entries, the leader could fail between two of them. The next
// leader would know only half of the death, and buckets would wait for the release of a dead node.
//
// So [NodeDead] does it all at once. It marks the node as failed, moves its buckets, and removes it from the former
// owners of all buckets. With a grace, the node stays there as a fenced former owner, for which nobody waits (G1).
//
// # P15: A plan applies only to the state that it was made from
//
// The leader plans moves, and an operator's command is committed before the plan. Without this rule, the two would mix.
// Buckets would go to the wrong nodes, and move more often than needed.
//
// So a plan names the epoch of its state, and does nothing in any other. See [State.sameEpoch]. The leader then plans
// again. It does not plan a bucket again before the bucket's last move is complete.
//
// # P22: One service decides about the ports that no service names
//
// Several services can share a virtual IP, each with its own ports and its own map. A ping, or a SYN to any other port,
// belongs to none of them. Without this rule, all nodes would reply to it, or none.
//
// So each address has a main service. Its map decides about such packets, by the client's address alone. The main
// service is the first by name, unless the leader has named another. See [State.At]. The leader does so in two cases,
// if the state's format allows it:
//
//   - A new service comes first by name. The service that was there before stays the main one.
//   - No node can serve the main service. Another one takes over, so that the address still replies.
//
// Two services of one address must not have a port in common. See [Definition.checkBeside].
//
// # O5: With one active node, quorum_loss is fence by default
//
// `quorum_loss: survive` lets both of two nodes serve while the network separates them. For a
// service with `active: one`, such as a database, that makes two writers.
//
// So such a service stops without a quorum, unless its config says `survive`. `last_node` is refused. See
// [Definition.Settled].
//
// # O6: With one active node, the keys for equal peers are errors
//
// Keys such as hash, buckets, drain, on_fail and fallback say how equal peers share clients. With `active: one`, each
// could give the address to a second node (O1), leave a connection on the old server (O2), or keep a failed server open
// (O4). So could a second service at the same address, with a map of its own.
//
// So these keys have fixed values, and a definition with any other value is refused. A second service at the address is
// refused, too. See [Key.OfPeers] and [Definition.checkActive].
//
// # U9: A change of mac_mode loses no client
//
// A client may keep the old MAC of a virtual IP for any time. If the nodes stopped accepting that MAC, the client would
// fail. And if an entry node took over before it knew the MACs of its peers, it could not relay their clients' frames.
//
// So a running service becomes unicast only when the state has the MACs of all nodes that may have its flows. The nodes
// still accept the cluster MAC afterwards. After a change back, they go on relaying, with a copy to each node. See
// [State.settleRelays].
package cluster
