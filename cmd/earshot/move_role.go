package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// rolePatience is how long a node may take to become active, while it does not wait for the former one's hook.
const rolePatience = 10 * time.Second

// moveRole makes a node the active one of a service. Without a node it takes the pin away.
func (a *app) moveRole(ctx context.Context, c *api.Client, service, node string) error {
	s, err := c.StatusWithoutFlows(ctx)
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
	if err := c.Move(ctx, api.MoveRequest{Service: service, Buckets: "0", Node: node}); err != nil {
		return err
	}
	if node == "" {
		fmt.Fprintf(a.stdout, "%s: unpinned\n", service)
		return nil
	}
	if err := a.awaitRole(ctx, c, service, node); err != nil {
		return hint.Add(err, "see `earshot status`; `earshot move --unpin "+service+"` takes the pin away")
	}
	fmt.Fprintf(a.stdout, "%s: %s is active, and pinned\n", service, node)
	return nil
}

func (a *app) awaitRole(ctx context.Context, c *api.Client, service, node string) error {
	began, told := time.Now(), false
	for deadline := began.Add(rolePatience); time.Now().Before(deadline) && protocol.Pause(ctx, 50*time.Millisecond); {
		s, _ := c.StatusWithoutFlows(ctx) // an election may be under way
		v, _ := serviceIn(s, service)
		if v.ActiveNode == node {
			return nil
		}
		i := slices.IndexFunc(v.Nodes, func(n api.ShareStatus) bool { return n.Role == api.RoleStopping })
		if i < 0 || !s.Cluster.Quorum {
			continue
		}
		deadline = time.Now().Add(rolePatience) // hook_timeout limits this wait
		if !told && time.Since(began) > time.Second {
			told = true
			fmt.Fprintf(a.stdout, "%s: waiting until %s has stopped\n", service, v.Nodes[i].Name)
		}
	}
	return fmt.Errorf("%s is pinned to %s, which has not become active", service, node)
}

func serviceIn(s api.Status, name string) (_ api.ServiceStatus, known bool) {
	if i := slices.IndexFunc(s.Services, func(v api.ServiceStatus) bool { return v.Name == name }); i >= 0 {
		return s.Services[i], true
	}
	return api.ServiceStatus{}, false
}

// isBuckets tells a forgotten NODE from left-out BUCKETS. A node with such a name needs both.
func isBuckets(word string) bool { return strings.Trim(word, "0123456789,- ") == "" }
