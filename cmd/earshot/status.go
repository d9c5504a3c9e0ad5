package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/render"
	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/plain"
)

// watchInterval is how often --watch asks.
const watchInterval = time.Second

func (a *app) statusCommand() *cobra.Command {
	var asJSON, watch, all, verbose, seen, nagios bool
	cmd := &cobra.Command{
		Use:   "status [SERVICE]",
		Short: "Show which nodes serve, what is wrong, and each node's share",
		Long: `Show which nodes serve, what is wrong, and each node's share. With SERVICE, leave
out the other services and their warnings.

The first line begins with one of these words:

  healthy                 no fault is known
  WARNING                 something needs attention, but no client is known to fail
  DEGRADED                the same, and a node is missing or cannot serve
  PARTIAL OUTAGE, OUTAGE  some or all clients are not served
  UNKNOWN                 this node cannot tell: ask another one

Each fault follows with a "!", its code and the next step. "earshot help CODE" explains a
code, and "earshot help warnings" lists all. The columns:

  STATE    in: the node serves; draining, out: it was taken out; stopped: it was shut down;
           restarting: its kernel serves while its agent restarts;
           silent: it does not respond; failed: it is down, and others have taken over
  SHARE    the part of the clients that it serves
  CONNS    its open connections
  CONN/S   its new connections per second
  FAILED   the part of its TCP handshakes that timed out in the last 30 s, without bans

With --verbose:

  LEASE    how much longer the node serves if it loses contact with the leader
  VOTE     leader or voter: the node counts for the quorum; -: it has no vote
  BUCKETS  its share, in the parts into which a hash divides the clients`,
		Args:              byUse,
		ValidArgsFunction: a.completeServices,
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON (docs/cli-json.md); with --watch one line each time")
	cmd.Flags().BoolVar(&watch, "watch", false, "keep showing the status until interrupted")
	cmd.Flags().BoolVar(&all, "all", false, "list every node, also in a large cluster")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "add the leader, leases, votes and buckets")
	cmd.Flags().BoolVar(&nagios, "nagios", false, "print one line, and exit with 0 (OK), 1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN)")
	cmd.Flags().BoolVar(&seen, "seen", false, "show the warnings history_lost and unicast_fallback for the last time, and clear them")
	return a.timedClientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		switch {
		case nagios && (asJSON || watch || seen):
			return reportAsPlugin(a.stdout, pluginUnknown, "--nagios does not go with --json, --watch or --seen")
		case nagios:
			return a.statusAsPlugin(cmd.Context(), c, args)
		case seen && watch:
			return hint.Misusef("--seen and --watch do not go together")
		}
		show := func(w io.Writer, s api.Status) (err error) {
			if len(args) > 0 {
				s, err = statusOf(s, args[0])
				if err != nil {
					return err
				}
			}
			if asJSON {
				return writeStatusJSON(w, s, !watch)
			}
			_, err = io.WriteString(w, render.Status(s, render.View{Terminal: a.terminal, All: all, Verbose: verbose}))
			return err
		}
		if !watch {
			s, err := askStatus(cmd.Context(), c)
			if err != nil {
				return err
			}
			err = show(a.statusOutput(asJSON), s)
			if err != nil || !seen {
				return err
			}
			return clearSeen(cmd.Context(), c, s, a.stderr)
		}
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		out := a.screen(asJSON)
		away := out
		if asJSON {
			away = &render.Screen{W: a.stderr} // a program that reads JSON can read nothing else
		}
		ask := func(ctx context.Context) (api.Status, error) { return askStatus(ctx, c) }
		return watchStatus(ctx, ask, out, away, show)
	})
}

// statusAsPlugin is the status for Nagios and its relatives. They read only standard output.
func (a *app) statusAsPlugin(ctx context.Context, c *api.Client, args []string) error {
	s, err := askStatus(ctx, c)
	err = agent.LastWords{Socket: a.socket}.Add(err)
	if errors.Is(err, api.ErrNoAgent) || errors.Is(err, errNoAnswer) {
		return reportAsPlugin(a.stdout, pluginCritical, err.Error())
	}
	if err == nil && len(args) > 0 {
		s, err = statusOf(s, args[0])
	}
	if err != nil {
		return reportAsPlugin(a.stdout, pluginUnknown, err.Error())
	}
	return reportAsPlugin(a.stdout, pluginStateOf(s), summary.Of(s).String())
}

// clearSeen ends the warnings of a status that stay until an operator has seen them.
func clearSeen(ctx context.Context, c *api.Client, s api.Status, notes io.Writer) error {
	seen := slices.DeleteFunc(slices.Clone(s.Details), func(w api.Warning) bool { return !w.Is(warning.HistoryLost) && !w.Is(warning.UnicastFallback) })
	if len(seen) == 0 {
		fmt.Fprintln(notes, "nothing to clear: this status has no warning history_lost or unicast_fallback")
	}
	var failed error
	for _, w := range seen {
		err := c.Seen(ctx, api.SeenRequest{Node: w.Node})
		if err == nil {
			fmt.Fprintf(notes, "cleared %s on %s\n", w.Code, cmp.Or(w.Node, w.Subject))
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// statusOf is a status without the other services and their warnings.
func statusOf(s api.Status, service string) (api.Status, error) {
	v, err := pickService(s.Services, func(v api.ServiceStatus) string { return v.Name }, service)
	switch {
	case err != nil && s.Cluster.Trouble != nil: // the node may not know the services yet
		return s, nil
	case err != nil:
		return s, hint.Misuse(err)
	}
	s.Services, s.Cluster.Served = []api.ServiceStatus{v}, v.Verdict.Served
	var details []api.Warning
	for _, w := range s.Details {
		if w.Service() == "" || w.Service() == v.Name || w.Text == v.Verdict.Why {
			details = append(details, w)
		} else {
			s.Warnings = slices.DeleteFunc(s.Warnings, func(text string) bool { return text == w.Text })
		}
	}
	s.Details = details
	return s, nil
}

// writeStatusJSON writes the status with no list that is null.
func writeStatusJSON(w io.Writer, s api.Status, indent bool) error {
	enc := json.NewEncoder(w)
	if indent {
		enc.SetIndent("", "  ")
	}
	return enc.Encode(s.WithoutNulls())
}

// watchStatus shows the status on out until ctx ends. While no agent answers it says so on
// away, and asks again: the agent may be restarting.
func watchStatus(ctx context.Context, ask func(context.Context) (api.Status, error),
	out, away *render.Screen, show func(io.Writer, api.Status) error) error {
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		s, err := ask(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			err = away.Draw(func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "%s; trying again\n", plain.Text(err.Error()))
				return err
			})
		} else {
			err = out.Draw(func(w io.Writer) error { return show(w, s) })
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}
