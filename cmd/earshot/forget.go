package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/typed"
	"earshot/coordinator/api"
)

func (a *app) forgetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forget NODE",
		Short: "Remove a failed node from the cluster permanently",
		Long: `Remove a node from the cluster permanently, with its vote. The node must have failed: stop
its agent first if it still runs. A node that works can remove itself: "earshot leave".

If the machine comes back, its agent says that it was forgotten, and ends. Empty its
data_dir and start the agent: the node joins as a new one. To prevent that, run
"earshot key rotate": the machine still knows the cluster key.`,
		Args:              byUse,
		ValidArgsFunction: a.completeNodes(0),
	}
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		if err := c.Forget(cmd.Context(), api.ForgetRequest{Node: typed.Word(args[0])}); err != nil {
			return err
		}
		fmt.Fprintf(a.stdout, "%s is forgotten\nThat machine %s.\n", args[0], rotateAdvice)
		a.sayListed(cmd.Context(), c, typed.Word(args[0]))
		return nil
	})
}

// sayListed names the services that have a node in their `nodes`, which its removal does not change.
func (a *app) sayListed(ctx context.Context, c *api.Client, node string) {
	have, _ := c.Services(ctx) // the status warns of it, too
	for _, d := range have.Services {
		if slices.Contains(d.Nodes, node) {
			fmt.Fprintf(a.stdout, "note: %s has nodes: %s; unless %s joins again, run `earshot service set %s nodes=...`\n", d.Name, strings.Join(d.Nodes, ","), node, d.Name)
		}
	}
}
