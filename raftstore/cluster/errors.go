package cluster

import "errors"

// The reasons why a command changes nothing.
var (
	ErrVersion        = errors.New("written by a newer version of earshot")
	ErrCommand        = errors.New("invalid command")
	ErrMapChanged     = errors.New("the cluster has changed since this was planned")
	errTerm           = errors.New("the leader has changed since this was decided")
	ErrUnknownNode    = errors.New("unknown node")
	ErrUnknownService = errors.New("unknown service")
	ErrNotServing     = errors.New("cannot take clients")
	ErrLastNode       = errors.New("the last node in service")
	ErrWitness        = errors.New("a witness serves no clients")
	ErrAlive          = errors.New("node is alive")
	ErrDefinition     = errors.New("invalid service")
	errDiffers        = errors.New("service is defined differently in the cluster")
	ErrRemoved        = errors.New("service was removed from the cluster")
	ErrServiceChanged = errors.New("service has changed since this was planned")
	ErrFixed          = errors.New("cannot be changed")
	ErrRestarting     = errors.New("a node is restarting and cannot apply the change yet")
)

var (
	// ErrOldNode: a node of the cluster could not read the command.
	ErrOldNode = errors.New("a node runs a version of earshot that is too old for this")
	// ErrTooOld: the node could not read the cluster's state.
	ErrTooOld = errors.New("the cluster uses a newer version of earshot")
)

// The outcomes of a proposal that was not carried out, or perhaps not.
var (
	// ErrNotLeader: this node is not the leader. Nothing was done.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrOutcomeUnknown: the command may have been carried out, or may still be.
	ErrOutcomeUnknown = errors.New("it is not known whether the change was made")
)
