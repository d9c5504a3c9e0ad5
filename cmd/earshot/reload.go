package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/agent"
	"earshot/coordinator/api"
	"earshot/internal/text/plain"
)

func (a *app) reloadCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reload",
		Short: "Reload the agent's config",
		Long: `Reload the agent's config, as SIGHUP does. Some changes take effect at once.
For the others the output says what to do: restart the agent, or run "earshot apply".
If the config has an error, nothing changes.`,
		Args: byUse,
	}
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, _ []string) error {
		r, err := c.Reload(cmd.Context())
		if err != nil {
			return err
		}
		if file, ok := plain.Raw(a.stdout).(*os.File); ok && agent.IsJournal(file) { // in the unit, a plain line is an error
			a.stdout = &plain.Writer{To: agent.Journal{To: file, Level: "INFO"}}
		}
		describeReload(a.stdout, r)
		return nil
	})
}

// describeReload says which keys have changed, and what they need.
func describeReload(w io.Writer, r api.Reloaded) {
	if len(r.Changed)+len(r.Apply)+len(r.Restart)+len(r.Left)+len(r.Ignored) == 0 {
		fmt.Fprintln(w, "no changes")
		return
	}
	line := func(keys []string, what string) {
		if len(keys) > 0 {
			fmt.Fprintf(w, "%s: %s\n", what, strings.Join(keys, ", "))
		}
	}
	line(r.Changed, "in effect")
	line(r.Apply, "run `earshot apply` to change the cluster")
	line(r.Restart, "restart the agent to change")
	line(r.Left, "only in the cluster (`earshot apply --prune` removes it)")
	line(r.Ignored, "ignored because of `initial: true` (use `earshot service set`, or remove that line)")
}
