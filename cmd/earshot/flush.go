package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
)

func (a *app) flushCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "flush",
		Short: "Remove everything of Earshot from this machine's kernel",
		Long: `Remove everything of Earshot from this machine's kernel: rules, virtual IPs and
MAC memberships. arp_announce gets back its former value. Rules of other programs and
the data directory stay. Stop the agent first: it would put everything back.`,
		Args: byUse,
	}
	return a.timedClientCommand(cmd, func(cmd *cobra.Command, c *api.Client, _ []string) error {
		if agentRuns(cmd.Context(), c) {
			return hint.Add(fmt.Errorf("an agent runs here (%s)", a.socket), "stop it first: systemctl stop earshot")
		}
		removed, err := a.kernel.Flush()
		for _, what := range removed {
			fmt.Fprintf(a.stdout, "removed %s\n", what)
		}
		if err == nil && len(removed) == 0 {
			fmt.Fprintln(a.stdout, "nothing to remove")
		}
		return err
	})
}

// agentRuns also reports an agent that does not answer in time.
func agentRuns(ctx context.Context, c *api.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err := c.Status(ctx)
	return !errors.Is(err, api.ErrNoAgent)
}
