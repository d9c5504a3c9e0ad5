package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/render"
	"earshot/coordinator/api"
	"earshot/hashmode"
)

func (a *app) moveCommand() *cobra.Command {
	var unpin, force bool
	cmd := &cobra.Command{
		Use:   "move SERVICE [BUCKETS] NODE",
		Short: "Move buckets or the active role to a node, and pin them there",
		Long: `Move buckets of a service to a node and pin them there: they stay as long as the node
runs and is in. With --unpin the cluster may move them again.

A service with "active: one" needs no BUCKETS. The command returns when NODE is its active
node. After an outage, NODE takes the role back until you unpin the service.`,
		Example: `  earshot move web 7 n2
  earshot move web 0-63,100 n2
  earshot move --unpin web 0-63,100
  earshot move db n2
  earshot move --unpin db`,
		Args: func(cmd *cobra.Command, args []string) error {
			if unpin && len(args) != 2 && len(args) != 1 {
				return fmt.Errorf("--unpin needs SERVICE BUCKETS, not %d arguments", len(args))
			}
			if unpin || len(args) == 2 && !isBuckets(args[1]) {
				return nil
			}
			if len(args) == 1 {
				return fmt.Errorf("NODE is missing: earshot %s", cmd.Use)
			}
			return byUse(cmd, args)
		},
		ValidArgsFunction: a.completeMove,
	}
	cmd.Flags().BoolVar(&unpin, "unpin", false, "let the cluster move the buckets again (without NODE)")
	cmd.Flags().BoolVar(&force, "force", false, "with one active node: do not wait for the old server to stop, and accept a second primary")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		if len(args) == 1 {
			return a.moveRole(cmd.Context(), c, typed.Word(args[0]), "", false)
		}
		if len(args) == 2 && !unpin {
			return a.moveRole(cmd.Context(), c, typed.Word(args[0]), typed.Word(args[1]), force)
		}
		if force {
			return hint.Misusef("--force is for one active node: earshot move SERVICE NODE --force")
		}
		// Only the agent knows how many buckets the service has.
		buckets, err := typed.Buckets(args[1], hashmode.MaxBuckets)
		if err != nil {
			return hint.Misuse(err)
		}
		if buckets.Empty() {
			return hint.Misusef("no buckets are named (write them as in 7 or 0-63,100)")
		}
		request := api.MoveRequest{Service: typed.Word(args[0]), Buckets: buckets.String()}
		if !unpin {
			request.Node = typed.Word(args[2])
		}
		if err := c.Move(cmd.Context(), request); err != nil {
			return err
		}
		done := "unpinned"
		if !unpin {
			done = "pinned to " + request.Node
		}
		fmt.Fprintf(a.stdout, "%s: %s %s\n", request.Service, render.Plural(buckets.Len(), "bucket"), done)
		return nil
	})
}
