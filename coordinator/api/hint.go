package api

import (
	"errors"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// HintFor says what an operator can do about an error, or "".
func HintFor(err error) string {
	switch {
	case errors.Is(err, raftstore.ErrForgotten), errors.Is(err, raftstore.ErrReplaced):
		return "its data directory is useless now: empty data_dir and start the agent, and it joins as a new node; or run `earshot leave` to clean up"
	case errors.Is(err, raftstore.ErrKeyReplaced):
		return "if `earshot status` on another node still lists this one: ssh NODE sudo earshot key show | sudo earshot key save --stdin; " +
			"otherwise run `earshot leave` here, and `earshot join` to become a node again"
	case errors.Is(err, raftstore.ErrCopied):
		return "make one of the two a new node: stop its agent, run `earshot flush`, empty data_dir, set `node` to a new name, and start the agent"
	case errors.Is(err, raftstore.ErrNameTaken):
		return "give one of the two another name with `node`"
	case errors.Is(err, raftstore.ErrAddressTaken):
		return "if that node is permanently lost, as after a new name, run `earshot forget NODE` on another node; otherwise set `listen` to another address"
	case errors.Is(err, raftstore.ErrOtherNode):
		return "set `node` to the old name; if this machine is a copy of that node, run `earshot flush` and empty data_dir"
	case errors.Is(err, cluster.ErrTooOld), errors.Is(err, cluster.ErrVersion):
		return "install the same version of earshot on all nodes, on the oldest ones first"
	case errors.Is(err, cluster.ErrLastNode):
		return "bring another node in first: earshot in NODE"
	case errors.Is(err, plan.ErrOnlyNode):
		return "bring another of its nodes in first, or give it more: earshot service set SERVICE nodes=..."
	case errors.Is(err, plan.ErrTooFewNodes):
		return "`earshot status` shows which nodes are out or cannot serve; bring them back first, or lower --min-nodes for a service with few nodes"
	case errors.Is(err, plan.ErrOnlyServer):
		return "repair another node first, as `earshot status` says, or switch the database over; if an outage is acceptable, stop the agent: systemctl stop earshot"
	case errors.Is(err, cluster.ErrSecondPrimary):
		return "compare the copies first: query the newest rows at each node's own address. If this node has the right data, add --force"
	case errors.Is(err, plan.ErrNodeAddress):
		return "choose an address that no machine has: all nodes share it"
	case errors.Is(err, cluster.ErrUnknownNode), errors.Is(err, cluster.ErrUnknownService):
		return "earshot status lists nodes and services"
	case errors.Is(err, cluster.ErrWitness):
		return "to make it a node that serves clients: stop its agent, `earshot forget` it, empty its data_dir, take role: witness out of its config, start it"
	case errors.Is(err, cluster.ErrAlive):
		return "stop its agent first; it can be forgotten once `earshot status` shows it as failed. Or run `earshot leave` on that node"
	case errors.Is(err, transport.ErrInvitations):
		return "use one of their codes, or run `earshot invite` on another node; for many machines, --nodes gives one code to all"
	case errors.Is(err, protocol.ErrWaitsForDisk):
		return "it may still take effect when the disk responds: `earshot status` shows the disks and the result"
	case errors.Is(err, protocol.ErrMayLive):
		return "try again in a moment"
	case errors.Is(err, protocol.ErrOldVersion):
		return "`earshot status` shows the nodes' versions; a new program takes effect when the agent restarts"
	case errors.Is(err, cluster.ErrOldNode):
		return "`earshot status` shows the nodes' versions; upgrade the older ones first, and wait until they are in"
	case errors.Is(err, cluster.ErrFixed):
		return "add a service under another name, and remove this one when its clients have moved"
	case errors.Is(err, cluster.ErrRestarting):
		return "try again when `earshot status` does not show it as restarting any more"
	case errors.Is(err, protocol.ErrMayStillAnswer):
		return "try again in a moment; if it restarts, when `earshot status` does not show it as restarting any more"
	case errors.Is(err, cluster.ErrServiceChanged):
		return "another change came first: `earshot service list` shows the result; run the command again if you still want it"
	case errors.Is(err, protocol.ErrWitnessApplies):
		return "run it on a node"
	case errors.Is(err, cluster.ErrNotServing):
		return "`earshot status` shows its state; if it is out, bring it in first: earshot in NODE"
	case errors.Is(err, protocol.ErrNoLeader):
		return "`earshot status` says why, and what to do"
	}
	return ""
}
