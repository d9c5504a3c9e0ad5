package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func (a *app) applyCommand() *cobra.Command {
	var flags changeFlags
	var prune bool
	cmd := &cobra.Command{
		Use:   "apply [FILE]",
		Short: "Change the cluster's services to match this node's config, or a file",
		Long: `Change the services of the whole cluster to match the config file of this node. The
agent reads the file again. The command shows the changes and asks before it makes them.

FILE takes the place of the config file. It has only services, as "earshot service export"
prints them; "-" is standard input.

Open connections stay on their nodes for up to the drain limit, unless their service is
removed, or has "active: one" and moves. After a change of hash or buckets, new connections
wait until all nodes have it. The address and the MAC of a service cannot change.

An address that another host has is refused. So is a change after which no node would
serve, unless you pass --force. --dry-run exits as the change would.`,
		Args: byUse,
	}
	flags.addTo(cmd)
	cmd.Flags().BoolVar(&prune, "prune", false, "remove services that the file does not have; their open connections break")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		if err := flags.check(); err != nil {
			return err
		}
		plan, err := a.planApply(cmd.Context(), c, args, prune)
		if err != nil {
			return err
		}
		if !flags.json {
			describeApply(a.stdout, plan)
		}
		applied, err := a.carryOut(cmd.Context(), c, plan, flags)
		if applied && !flags.json {
			if len(args) == 0 {
				fmt.Fprintln(a.stdout, "`earshot status` names the nodes whose file differs; if you undo it, change the config file back, too")
			}
			a.sayUndo(plan)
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
	if slices.ContainsFunc(services, func(d cluster.Definition) bool { return d.Implied != nil }) {
		have, err := c.Services(ctx)
		if err != nil {
			return api.ApplyPlan{}, err
		}
		services = keeping(services, have.Services)
	}
	return c.PlanServices(ctx, api.ServiceSet{Services: services, Prune: prune})
}

// keeping gives the services of a file the stored values of the keys that it leaves to the cluster. The request for a
// plan cannot say that a default follows from the ports.
func keeping(file, stored []cluster.Definition) []cluster.Definition {
	byName := map[string]cluster.Definition{}
	for _, d := range stored {
		byName[d.Name] = d
	}
	for i, d := range file {
		if have, exists := byName[d.Name]; exists {
			file[i] = d.Keeping(have)
		}
	}
	return file
}
