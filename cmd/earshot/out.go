package main

import (
	"context"
	"fmt"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/render"
	"earshot/coordinator/api"
)

func (a *app) outCommand() *cobra.Command {
	var wait, now bool
	var minNodes int
	cmd := &cobra.Command{
		Use:   "out [NODE]",
		Short: "Take a node out (default: this one); its connections may finish",
		Long: `Take a node out. Without NODE it is this node. New connections go to the other nodes at
once. Open ones stay until they end, or until the drain limit of their service. Those of a
service with "active: one" are reset at once.

With --wait the command returns when the last one has ended. Then you can switch the
node off. If you interrupt the command, the node stays out; run it again to go on
watching. "earshot in" brings the node back.

With --min-nodes the command is refused if fewer other nodes are in and ready for one of
the node's services. The leader decides, so two commands at once cannot both pass.`,
		Args:              byUse,
		ValidArgsFunction: a.completeNodes(0),
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "show the progress until the last connection has ended")
	cmd.Flags().BoolVar(&now, "now", false, "do not wait for open connections: reset them")
	cmd.Flags().IntVar(&minNodes, "min-nodes", 0, "refuse if fewer than this `number` of nodes would be left for a service")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		if minNodes < 0 {
			return hint.Misusef("--min-nodes: %d is no number of nodes", minNodes)
		}
		if minNodes > 0 {
			awaitVerdicts(cmd.Context(), c)
		}
		node, err := c.Out(cmd.Context(), api.OutRequest{Node: typed.Word(optional(args)), Cut: now, MinNodes: minNodes})
		if err != nil {
			return err
		}
		fmt.Fprintf(a.stdout, "%s is out\n", node)
		// The buckets move in this moment, and a count of flows would delay the SYNs that wait.
		ask, warned := c.StatusWithoutFlows, false
		if wait {
			ask = c.Status
		}
		status := func(ctx context.Context) (api.Status, error) {
			s, err := ask(ctx)
			for _, service := range s.Services {
				if !warned && render.OnlyFailing(s, service, node) {
					fmt.Fprintf(a.stderr, "warning: no other node is ready for %s, so its clients fail; `earshot in %s` brings the node back\n", service.Name, node)
				}
			}
			warned = true
			return s, err
		}
		if wait {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
			defer stop()
			d := render.DrainWatch{Node: node, Ask: status, W: a.stdout, Redraw: a.terminal.Interactive, Cut: now}
			d.Needed = func(ctx context.Context) error { return a.awaitSenders(ctx, c, node) }
			return d.Run(ctx)
		}
		s, _ := status(cmd.Context()) // without it there is nothing to add
		for _, service := range s.Services {
			if why := render.Delayed(s, service, node); why != "" {
				fmt.Fprintf(a.stdout, "%s: %s\n", service.Name, why)
			}
		}
		return nil
	})
}
