package protocol

import (
	"errors"

	"earshot/raftstore/cluster"
)

var (
	// ErrNoLeader: this node can reach no leader.
	ErrNoLeader = errors.New("the cluster has no leader that this node can reach")
	// ErrNotLeader: the node that was asked does not lead.
	ErrNotLeader = errors.New("not the leader")
	// ErrOldVersion: the agent that was asked does not know all of the request. Callers put the agent's name before
	// this text.
	ErrOldVersion = errors.New("runs an older version: upgrade it first")
	// ErrStateDiffers: the node's state differs from the leader's, so it must fetch the leader's.
	ErrStateDiffers = errors.New("the node's state differs from the leader's: it gets no lease until it has fetched that one")
	// ErrNotReady: the leader was just elected.
	ErrNotReady = errors.New("the leader does not know its own log yet")
	// ErrNotMember: the request is from, or for, a server that the cluster does not have.
	ErrNotMember = errors.New("not a member of the cluster")
	// ErrMayLive: the node is declared dead, but may have a lease of this leader or the former one.
	ErrMayLive = errors.New("the node may be alive: it has been heard again, or the leader is new")
	// ErrMayStillAnswer: a node may not know yet that a service was removed.
	ErrMayStillAnswer = errors.New("a node may still answer for a service that was removed")
	// ErrWaitsForDisk: a command is not committed yet, because of slow disks. Callers put the names of the nodes after
	// this text.
	ErrWaitsForDisk = errors.New("the change waits for the disk")
	// ErrWitnessApplies: a witness cannot apply its config, which need not have the services.
	ErrWitnessApplies = errors.New("a witness answers for no service")
)

// NoLeader reports that a request was not carried out because the node asked does not lead. Another node may carry it
// out, or the same node later.
func NoLeader(err error) bool {
	return errors.Is(err, ErrNotLeader) || errors.Is(err, ErrNoLeader) || errors.Is(err, cluster.ErrNotLeader)
}
