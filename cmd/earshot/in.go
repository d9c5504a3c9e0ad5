package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
)

func (a *app) inCommand() *cobra.Command {
	var wait bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "in [NODE]",
		Short: "Bring a node back in (default: this one)",
		Long: `Bring a node back in that was taken out. Without NODE it is this node. It gets its
share of the clients again. Open connections stay on their nodes. It also ends the
node's probation and hold-downs, so run it after a repair.

It also works without a quorum, if you run it on the node itself, and that node may then
serve alone: see quorum_loss.

With --wait the command exits with 0 only when the node passes its checks and serves each
of its services, or stands by ready. It also waits for an agent that starts. Otherwise it
exits with 1 after --timeout, and says why, and whether the node is in.`,
		Args:              byUse,
		ValidArgsFunction: a.completeNodes(0),
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the node serves, or stands by ready")
	cmd.Flags().DurationVar(&timeout, "timeout", 2*time.Minute, "with --wait: fail after this `duration`")
	return a.timedClientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		switch {
		case timeout <= 0:
			return hint.Misusef("--timeout: %v is no time to wait", timeout)
		case wait:
			return a.bringInAndWait(cmd.Context(), c, typed.Word(optional(args)), timeout)
		case cmd.Flags().Changed("timeout"):
			return hint.Misusef("--timeout needs --wait")
		}
		if err := checkAnswers(a.socket); err != nil {
			return err
		}
		node, notes, err := c.In(cmd.Context(), typed.Word(optional(args)))
		if err != nil {
			return err
		}
		a.sayIn(node, notes)
		if len(notes) > 0 { // no leader has a status
			return nil
		}
		s, _ := c.StatusWithoutFlows(cmd.Context()) // without it there is nothing to add
		if slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Gone() }) {
			fmt.Fprintf(a.stdout, "note: %s is down, and gets clients when its agent runs\n", node)
			return nil
		}
		for _, service := range s.Services {
			for _, share := range service.Nodes {
				if share.Name == node && share.Unfit != "" && share.HeldUntil == "" { // a wait has just been ended
					fmt.Fprintf(a.stdout, "note: %s gets no clients of %s yet: %s\n", node, service.Name, share.Unfit)
				}
			}
		}
		return nil
	})
}

func (a *app) sayIn(node string, notes []string) {
	fmt.Fprintf(a.stdout, "%s is in\n", node)
	for _, note := range notes {
		fmt.Fprintf(a.stdout, "note: %s\n", note)
	}
}

// optional returns the only argument, or "".
func optional(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}
