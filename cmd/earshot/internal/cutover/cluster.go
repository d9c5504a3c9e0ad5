package cutover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// The marks in the key `nodes`.
const (
	pending   = "keepalived"
	withdrawn = "keepalived-again"
)

const (
	// pause is short, because all machines that have an address must stop their keepalived within two adverts.
	pause = 25 * time.Millisecond
	// patience is how long a node or the quorum may be missing before the migration is given up.
	patience = 2 * time.Second
	// stepLimit is the time for a step that needs no operator.
	stepLimit = 20 * time.Second
)

// ErrWithdrawn is the error when the command on another machine has given up.
var ErrWithdrawn = errors.New("the command on another machine has given up: its output says why")

// Cluster is the cluster as the command on one node sees it.
type Cluster struct {
	Agent *api.Client
	Node  string
}

// Pending reports whether a service with these nodes is still being taken over.
func Pending(nodes []string) bool { return slices.Contains(nodes, pending) }

func isWithdrawn(d cluster.Definition) bool { return slices.Contains(d.Nodes, withdrawn) }

func isPending(d cluster.Definition) bool { return Pending(d.Nodes) }

// marked is a valid value of `nodes`.
func marked(mark string, nodes ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(append([]string{mark}, nodes...))))
}

// change edits the cluster's services in one step. It tries again if another command was faster. edit gets no service
// that follows another one, because the lead has its nodes.
func (c Cluster) change(ctx context.Context, edit func(*cluster.Definition) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepLimit)
	defer cancel()
	for {
		have, err := c.Agent.KnownServices(ctx)
		if err != nil {
			return err
		}
		changes, err := edited(have.Services, edit)
		if err != nil || len(changes) == 0 {
			return err
		}
		err = c.Agent.Apply(ctx, changes)
		if err == nil || !protocol.Pause(ctx, pause) {
			return err
		}
	}
}

func edited(services []cluster.Definition, edit func(*cluster.Definition) error) (changes []cluster.ServiceChange, _ error) {
	for _, was := range services {
		is := was
		if was.Follows != "" {
			continue
		}
		if err := edit(&is); err != nil {
			return nil, err
		}
		if len(is.Differences(was)) > 0 {
			changes = append(changes, cluster.ServiceChange{Service: was.Name, Was: &was, Definition: &is})
		}
	}
	return changes, nil
}

// advance is change for a step of the migration. It fails once a command has given up.
func (c Cluster) advance(ctx context.Context, edit func(*cluster.Definition)) error {
	return c.change(ctx, func(d *cluster.Definition) error {
		if isWithdrawn(*d) {
			return ErrWithdrawn
		}
		edit(d)
		return nil
	})
}

// A view is one look at the cluster.
type view struct {
	api.Status
	defined []cluster.Definition
}

// look returns as much as the agent tells in time.
func (c Cluster) look(ctx context.Context) (v view, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	have, err := c.Agent.KnownServices(ctx)
	if err != nil {
		return v, err
	}
	v.defined = have.Services
	v.Status, err = c.Agent.StatusWithoutFlows(ctx)
	return v, err
}

// trouble is why the migration cannot go on at present, or nil.
func (v view) trouble() error {
	for _, n := range v.Nodes {
		if n.Gone() {
			return fmt.Errorf("%s is down or unreachable", n.Name)
		}
	}
	if !v.Cluster.Quorum {
		return errors.New("this node has lost the other nodes")
	}
	return nil
}

// await waits until lacks returns nil, and returns its last error after the limit. It ends early if another command
// gives up, or a node is lost.
func (c Cluster) await(ctx context.Context, limit time.Duration, lacks func(view) error) error {
	deadline, wellAt := time.Now().Add(limit), time.Now()
	for {
		v, err := c.look(ctx)
		if slices.ContainsFunc(v.defined, isWithdrawn) {
			return ErrWithdrawn
		}
		if err == nil {
			err = v.trouble()
		}
		if err == nil {
			wellAt = time.Now()
			err = lacks(v)
		}
		isOver := time.Now().After(deadline) || time.Since(wellAt) > patience
		if err == nil || isOver || !protocol.Pause(ctx, pause) {
			return err
		}
	}
}
