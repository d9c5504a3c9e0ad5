package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/typed"
	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/protocol"
)

func (a *app) eventsCommand() *cobra.Command {
	var asJSON, follow bool
	var since sinceFlag
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show what happens in the cluster, or what happened",
		Long: `Show the events of nodes, services and buckets as this node sees them, until you
interrupt it. With --since, print the recorded events and exit. Each node keeps the
latest 1 MiB (about 6,000 events), also across restarts.`,
		Example: `  earshot events --since 12h
  earshot events --since "2026-11-21 03:00" --follow`,
		Args: byUse,
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one line of JSON for each event (docs/cli-json.md)")
	cmd.Flags().Var(&since, "since", "print the events since this `time`: 30m, 2d, or a date")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "with --since: keep printing new events")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, _ []string) error {
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		var err error
		if since.text == "" {
			err = c.Events(ctx, nil, a.eventPrinter(asJSON, "15:04:05.000"))
		} else {
			err = a.printHistory(ctx, c, api.HistoryRequest{Since: since.time, Follow: follow}, asJSON)
		}
		switch {
		case errors.Is(err, context.Canceled):
			return nil
		case errors.Is(err, api.ErrStreamEnded):
			return hint.Add(err, "when the agent runs again, `earshot events --since 10m --follow` also shows what you missed")
		}
		return err
	})
}

// printHistory prints the recorded events. What is no event goes to standard error.
func (a *app) printHistory(ctx context.Context, c *api.Client, r api.HistoryRequest, asJSON bool) error {
	show, none := a.eventPrinter(asJSON, time.DateTime+".000"), true
	err := c.History(ctx, r, func(note string) { fmt.Fprintln(a.stderr, "note:", note) }, func(e event.Event) error {
		none = false
		return show(e)
	})
	switch {
	case errors.Is(err, protocol.ErrOldVersion):
		return hint.Add(errors.New("the running agent is an older version that keeps no history"),
			"restart it to run the installed version; its log has the past events: journalctl -u earshot")
	case err == nil && none && !asJSON:
		fmt.Fprintln(a.stderr, "no events since", r.Since.Local().Format(time.DateTime))
	}
	return err
}

func (a *app) eventPrinter(asJSON bool, layout string) func(event.Event) error {
	enc := json.NewEncoder(a.stdout)
	return func(e event.Event) error {
		if asJSON {
			return enc.Encode(e)
		}
		_, err := fmt.Fprintf(a.stdout, "%s  %s\n", e.Time.Local().Format(layout), e.Describe())
		return err
	}
}

// sinceFlag is a time in the past.
type sinceFlag struct {
	text string
	time time.Time
}

func (f *sinceFlag) String() string { return f.text }

func (f *sinceFlag) Type() string { return "time" }

func (f *sinceFlag) Set(text string) (err error) {
	f.text = text
	f.time, err = parseSince(text, time.Now())
	return err
}

// parseSince reads how long ago something was, or a date. Without a zone, that is local time.
func parseSince(text string, now time.Time) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			if at.After(now) {
				return at, errors.New("that is in the future")
			}
			return at, nil
		}
	}
	ago, err := typed.Duration(text)
	if err != nil {
		return now, errors.New(`write a duration such as 30m, 12h or 2d, or a date such as "2026-11-21 03:00"`)
	}
	return now.Add(-ago.Abs()), nil // journalctl has -12h for the same
}
