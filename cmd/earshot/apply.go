package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator"
	"earshot/coordinator/api"
)

func (a *app) applyCommand() *cobra.Command {
	var dryRun, yes, prune bool
	cmd := &cobra.Command{
		Use:   "apply",
		Short: "Change the cluster's services to match this node's config",
		Long: `Change the services of the whole cluster to match the config file of this node. The
agent reads the file again. The command shows the changes and asks before it makes them.

Open flows stay on their nodes, whatever changes. If clients get another node (after a
new hash or number of buckets), new flows wait for some milliseconds until all nodes have
the change. The address and the MAC of a service cannot change.`,
		Args: byUse,
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the changes and make none")
	yesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&prune, "prune", false, "remove services that the file does not have; their open flows break")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, _ []string) error {
		plan, err := c.PlanApply(cmd.Context(), api.ApplyRequest{Prune: prune})
		if err != nil {
			return err
		}
		describeApply(a.stdout, plan)
		applied, err := a.carryOut(cmd.Context(), c, plan, changeFlags{dryRun: dryRun, yes: yes})
		if applied {
			fmt.Fprintln(a.stdout, "applied; `earshot status` names the nodes whose file differs")
		}
		return err
	})
}

// carryOut asks, and applies a plan. It reports whether the cluster has changed.
func (a *app) carryOut(ctx context.Context, c *api.Client, plan api.ApplyPlan, flags changeFlags) (bool, error) {
	switch {
	case plan.Refused != "":
		return false, hint.Add(fmt.Errorf("cannot apply: %s", plan.Refused), plan.Hint)
	case len(plan.Services) == 0 || flags.dryRun:
		return false, nil
	}
	if !flags.yes {
		if err := a.confirm("Change the cluster?"); err != nil {
			return false, err
		}
	}
	err := c.Apply(ctx, plan.Changes)
	return err == nil, err
}

func describeApply(w io.Writer, p api.ApplyPlan) {
	for _, s := range p.Services {
		fmt.Fprintf(w, "%s: %s\n", s.Name, s.Change)
		for _, k := range s.Keys {
			switch s.Change {
			case coordinator.ChangeChanged:
				fmt.Fprintf(w, "  %s: %s → %s\n", k.Key, valueOf(k.Key, k.From), valueOf(k.Key, k.To))
			case api.ChangeNew:
				if !unremarkable[k.Key+": "+k.To] {
					fmt.Fprintf(w, "  %s: %s\n", k.Key, valueOf(k.Key, k.To))
				}
			}
		}
		switch {
		case s.Change == coordinator.ChangeRemoved:
			fmt.Fprintln(w, "  its open flows break")
		case s.Moves:
			fmt.Fprintln(w, "  all its buckets are handed over; open flows stay where they are")
		}
		if why := p.Unserved[s.Name]; why != "" {
			fmt.Fprintf(w, "  this node could not serve it: %s\n", why)
		}
	}
	for _, name := range p.Left {
		fmt.Fprintf(w, "%s: not in the file; it stays in the cluster (--prune removes it)\n", name)
	}
	for _, name := range p.Initial {
		fmt.Fprintf(w, "%s: has `initial: true`, so the file does not change it; use `earshot service set`, or remove that line\n", name)
	}
	switch {
	case len(p.Services) > 0:
	case len(p.Left)+len(p.Initial) > 0:
		fmt.Fprintln(w, "nothing else to change")
	default:
		fmt.Fprintln(w, "nothing to change: the cluster's services match the file")
	}
}

// valueOf shows a value. An empty list of nodes or ports means all of them.
func valueOf(key, value string) string {
	if (key == "nodes" || key == "ports") && value == "[]" {
		return "all"
	}
	return orNone(value)
}

func orNone(value string) string {
	if value == "" || value == "[]" {
		return "none"
	}
	if list, is := strings.CutPrefix(value, "["); is {
		return strings.TrimSuffix(list, "]")
	}
	return value
}

// unremarkable are the defaults of keys that few services need. A new service is shown without them.
var unremarkable = map[string]bool{"prefix: 0": true, "nodes: []": true, "local_clients: local": true, "other_ports: open": true}
