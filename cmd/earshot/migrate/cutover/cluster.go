package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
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

// Agent is the part of [api.Client] that a migration uses.
type Agent interface {
	KnownServices(context.Context) (api.Services, error)
	Status(context.Context) (api.Status, error)
	StatusWithoutFlows(context.Context) (api.Status, error)
	PlanServices(context.Context, api.ServiceSet) (api.ApplyPlan, error)
	PlanApply(context.Context, api.ApplyRequest) (api.ApplyPlan, error)
	Apply(context.Context, []cluster.ServiceChange) error
	Wish(context.Context, api.WishRequest) (string, error)
	In(ctx context.Context, node string) (name string, notes []string, _ error)
	Move(context.Context, api.MoveRequest) error
	Examine(context.Context) (api.Examination, error)
}

// Cluster is the cluster as the command on one node sees it.
type Cluster struct {
	Agent Agent
	Node  string
}

func stageOf(d cluster.Definition) cluster.MigrationStage {
	stage, _ := cluster.MigrationOf(d.Nodes)
	return stage
}

// Pending reports whether a service with these nodes is still being taken over.
func Pending(nodes []string) bool { return slices.Contains(nodes, cluster.PendingMark) }

func isPending(d cluster.Definition) bool { return Pending(d.Nodes) }

func isWithdrawn(d cluster.Definition) bool { return stageOf(d) == cluster.MigrationWithdrawn }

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

func (v view) members() (names []string) {
	for _, n := range v.Nodes {
		names = append(names, n.Name)
	}
	return names
}

func (v view) service(name string) api.ServiceStatus {
	i := slices.IndexFunc(v.Services, func(s api.ServiceStatus) bool { return s.Name == name })
	if i < 0 {
		return api.ServiceStatus{}
	}
	return v.Services[i]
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
	deadline, wellAt, leader := time.Now().Add(limit), time.Now(), c.Node
	for {
		v, err := c.look(ctx)
		if slices.ContainsFunc(v.defined, isWithdrawn) {
			return ErrWithdrawn
		}
		switch {
		case err == nil:
			leader = cmp.Or(v.Cluster.Leader, leader)
			err = v.trouble()
		case errors.Is(err, context.DeadlineExceeded): // the agent waits for the leader's status
			err = fmt.Errorf("%s does not answer", leader)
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
