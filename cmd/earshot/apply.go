package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator"
	"earshot/coordinator/api"
	"earshot/internal/servicetext"
)

func (a *app) applyCommand() *cobra.Command {
	var dryRun, yes, prune bool
	cmd := &cobra.Command{
		Use:   "apply [FILE]",
		Short: "Change the cluster's services to match this node's config",
		Long: `Change the services of the whole cluster to match the config file of this node. The
agent reads the file again. The command shows the changes and asks before it makes them.

FILE takes the place of the config file. It has only services, as "earshot service export"
prints them; "-" is standard input.

Open flows stay on their nodes, whatever changes. If clients get another node (after a
new hash or number of buckets), new flows wait for some milliseconds until all nodes have
the change. The address and the MAC of a service cannot change.`,
		Args: byUse,
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the changes and make none")
	yesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&prune, "prune", false, "remove services that the file does not have; their open flows break")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		plan, err := a.planApply(cmd.Context(), c, args, prune)
		if err != nil {
			return err
		}
		describeApply(a.stdout, plan)
		applied, err := a.carryOut(cmd.Context(), c, plan, changeFlags{dryRun: dryRun, yes: yes})
		if applied {
			fmt.Fprintln(a.stdout, "applied; `earshot status` names the nodes whose file differs")
			if len(args) == 0 {
				fmt.Fprintln(a.stdout, "if you undo it, change the config file back, too")
			}
			a.sayUndo(plan.Changes)
		}
		return err
	})
}

// planApply plans for the file that was named, or else for the agent's config file.
func (a *app) planApply(ctx context.Context, c *api.Client, args []string, prune bool) (api.ApplyPlan, error) {
	if len(args) == 0 {
		return c.PlanApply(ctx, api.ApplyRequest{Prune: prune})
	}
	services, warnings, err := config.LoadServices(args[0])
	if err != nil {
		return api.ApplyPlan{}, err
	}
	for _, w := range warnings {
		fmt.Fprintln(a.stderr, "warning:", w)
	}
	return c.PlanServices(ctx, api.ServiceSet{Services: services, Prune: prune})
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
		from, to := valuesOf(p, s)
		for _, k := range s.Keys {
			switch s.Change {
			case coordinator.ChangeChanged:
				fmt.Fprintf(w, "  %s: %s → %s\n", k.Key, from[k.Key], to[k.Key])
			case api.ChangeNew:
				if !unremarkable[k.Key+": "+k.To] {
					fmt.Fprintf(w, "  %s: %s\n", k.Key, to[k.Key])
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

// valuesOf has the values of a service before and after a plan, as they are typed. The plan's own texts
// are those of the JSON.
func valuesOf(p api.ApplyPlan, s api.ServiceChange) (from, to map[string]string) {
	from, to = map[string]string{}, map[string]string{}
	for _, k := range s.Keys {
		from[k.Key], to[k.Key] = k.From, k.To
	}
	for _, c := range p.Changes {
		if c.Service == s.Name && c.Was != nil {
			from = servicetext.Values(*c.Was)
		}
		if c.Service == s.Name && c.Definition != nil {
			to = servicetext.Values(*c.Definition)
		}
	}
	return from, to
}

// unremarkable are the defaults of keys that few services need. A new service is shown without them.
var unremarkable = map[string]bool{"prefix: 0": true, "nodes: []": true, "local_clients: local": true, "other_ports: open": true}
