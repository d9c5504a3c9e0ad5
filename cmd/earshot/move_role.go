package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// rolePatience is how long a node may take to become active, while it waits for no hook.
const rolePatience = 10 * time.Second

// electionPatience is as long as the agent lets any other command wait for a leader.
const electionPatience = 5 * time.Second

// reportPatience outlasts an election, but not an agent's wait for the leader's status. With a small MTU, that status
// never comes.
const reportPatience = 1500 * time.Millisecond

// moveRole makes a node the active one of a service. Without a node it takes the pin away.
func (a *app) moveRole(ctx context.Context, c *api.Client, service, node string, force bool) error {
	s, err := statusWithService(ctx, c, service)
	if err != nil {
		return err
	}
	if v, known := serviceIn(s, service); known && v.Active != cluster.ActiveOne {
		example := fmt.Sprintf("earshot move %s 0-%d %s", service, v.Buckets-1, "NODE")
		if node == "" {
			example = fmt.Sprintf("earshot move --unpin %s 0-%d", service, v.Buckets-1)
		}
		return hint.Add(hint.Misusef("all nodes serve %s, so the command needs BUCKETS", service), "for all of them: "+example)
	} else if !known && !s.Cluster.Quorum { // the service may be of either kind
		return hint.Add(fmt.Errorf("this node has no quorum, and knows no service %s", service), "see `earshot status`")
	}
	request := api.MoveRequest{Service: service, Buckets: "0", Node: node}
	if v, _ := serviceIn(s, service); v.Follows != "" {
		request.Service = v.Follows
	}
	move := c.Move
	if force {
		move = c.ForceMove
	}
	if err := move(ctx, request); err != nil {
		return err
	}
	if node == "" {
		fmt.Fprintf(a.stdout, "%s: unpinned\n", service)
		return nil
	}
	if err := a.awaitRole(ctx, c, request, force); err != nil {
		return hint.Add(err, cmp.Or(hint.Of(err), "see `earshot status`; `earshot move --unpin "+service+"` takes the pin away"))
	}
	fmt.Fprintf(a.stdout, "%s: %s is active, and pinned\n", service, node)
	return nil
}

// statusWithService waits out a start or an election, during which the status has no services.
func statusWithService(ctx context.Context, c *api.Client, service string) (s api.Status, err error) {
	waiting, cancel := context.WithTimeout(ctx, electionPatience)
	defer cancel()
	protocol.Await(waiting, pollInterval, func() bool {
		s, err = c.StatusWithoutFlows(ctx)
		_, known := serviceIn(s, service)
		return err != nil || known || s.Cluster.Quorum && len(s.Nodes) > 0
	})
	return s, err
}

func (a *app) awaitRole(ctx context.Context, c *api.Client, r api.MoveRequest, force bool) error {
	began, forced, said := time.Now(), time.Time{}, ""
	inactive := began // when a status last said that
	for deadline := began.Add(rolePatience); time.Now().Before(deadline) && protocol.Pause(ctx, 50*time.Millisecond); {
		s, _ := c.StatusWithoutFlows(ctx) // an election may be under way
		v, _ := serviceIn(s, r.Service)
		switch {
		case v.ActiveNode != r.Node:
			inactive = time.Now()
		case v.RoleBy != cluster.RoleByHook, hasReported(s, r.Node), time.Since(inactive) > reportPatience:
			return serverFault(s, r)
		}
		waits, err := roleProgress(v, r, force)
		if err != nil {
			return err
		}
		if waits == "" || !s.Cluster.Quorum {
			continue
		}
		deadline = time.Now().Add(rolePatience) // hook_timeout limits this wait
		if force && time.Since(forced) > time.Second/4 {
			_ = c.ForceMove(ctx, r) // only a node that has begun to stop can be told
			forced = time.Now()
		}
		if waits != said && time.Since(began) > time.Second {
			said = waits
			fmt.Fprintf(a.stdout, "%s: waiting until %s\n", r.Service, waits)
		}
	}
	return fmt.Errorf("%s is pinned to %s, which has not become active", r.Service, r.Node)
}

// hasReported is false during an election, and until a node renews its lease with the new leader. Only a renewal says
// that a server is still starting. A node that serves without a quorum sends none, and its status has its own report.
func hasReported(s api.Status, node string) bool {
	hasLease := func(n api.NodeStatus) bool { return n.Name == node && n.LeaseMS > 0 }
	return s.Cluster.Survivor == node || s.Cluster.Quorum && slices.ContainsFunc(s.Nodes, hasLease)
}

// serverFault reports a server that fails its check on the new active node, and stays for lack of a better one.
func serverFault(s api.Status, r api.MoveRequest) error {
	for _, w := range s.Details {
		if w.Is(warning.FallbackOnly) && w.Subject == r.Service && w.Node == r.Node {
			return errors.New(w.Text)
		}
	}
	return nil
}

// roleProgress says what a move waits for, or why it has failed.
func roleProgress(v api.ServiceStatus, r api.MoveRequest, force bool) (waits string, _ error) {
	for _, n := range v.Nodes {
		switch {
		case n.StopFails && !force:
			return "", hint.Add(fmt.Errorf("on_role has failed to stop %s on %s, so no node is active. It is tried again, and %s starts when it succeeds", v.Name, n.Name, r.Node),
				fmt.Sprintf("`earshot move %s %s` goes back; with --force, %s starts beside that server", v.Name, n.Name, r.Node))
		case n.Name == r.Node && n.Unfit != "" && v.RoleBy != "":
			return "", fmt.Errorf("%s is pinned to %s, which cannot serve: %s", v.Name, n.Name, n.Unfit)
		case n.Role == api.RoleStopping:
			waits = n.Name + " has stopped"
		case n.Role == api.RoleStarting && n.Name == r.Node:
			waits = cmp.Or(waits, n.Name+" has started")
		}
	}
	return waits, nil
}

func serviceIn(s api.Status, name string) (_ api.ServiceStatus, known bool) {
	if i := slices.IndexFunc(s.Services, func(v api.ServiceStatus) bool { return v.Name == name }); i >= 0 {
		return s.Services[i], true
	}
	return api.ServiceStatus{}, false
}

// isBuckets tells a forgotten NODE from left-out BUCKETS. A node with such a name needs both.
func isBuckets(word string) bool { return strings.Trim(word, "0123456789,- ") == "" }
