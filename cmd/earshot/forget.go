package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config/typed"
	"earshot/coordinator/api"
)

func (a *app) forgetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forget NODE",
		Short: "Remove a failed node from the cluster permanently",
		Long: `Remove a node from the cluster permanently, with its vote. The node must have failed: stop
its agent first if it still runs. A node that works can remove itself: "earshot leave".

The machine does not know that it was forgotten. If it comes back and reaches no node, it
may still take over the virtual IPs. So keep it off until its data_dir is empty.

If it reaches a node, its agent says that it was forgotten, and ends. Empty its data_dir
and start the agent: the node joins as a new one. To prevent that, run
"earshot key rotate": the machine still knows the cluster key.`,
		Args:              byUse,
		ValidArgsFunction: a.completeNodes(0),
	}
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		node := typed.Word(args[0])
		if err := c.Forget(cmd.Context(), api.ForgetRequest{Node: node}); err != nil {
			return err
		}
		fmt.Fprintf(a.stdout, "%s is forgotten\nThat machine %s.\n", args[0], rotateAdvice)
		// Nobody knows which services its old state has, so the note has no condition.
		fmt.Fprintf(a.stdout, "note: %s may still take over what it could serve without a quorum, until it has reached the cluster or its data_dir is empty\n", node)
		a.sayListed(cmd.Context(), c, node)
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
