package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/services/servicetext"
)

// changeFlags are the flags of the commands that change services.
type changeFlags struct{ dryRun, yes, force, json bool }

func (f *changeFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show the change and make none")
	yesFlag(cmd, &f.yes)
	cmd.Flags().BoolVar(&f.force, "force", false, "make the change even if no node would serve afterwards")
	cmd.Flags().BoolVar(&f.json, "json", false, "print JSON (docs/cli-json.md); needs --yes or --dry-run")
}

func (f *changeFlags) check() error {
	if f.json && !f.yes && !f.dryRun {
		return hint.Misusef("--json needs --yes or --dry-run")
	}
	return nil
}

// words is where a command reports to people. Beside JSON that is standard error.
func (a *app) words(f changeFlags) io.Writer {
	if f.json {
		return a.stderr
	}
	return a.stdout
}

// serviceChanged is the JSON of a command that changes services.
type serviceChanged struct {
	Services []api.ServiceChange `json:"services"`
	// Changed is Applied, or with --dry-run what Applied would be.
	Changed bool     `json:"changed"`
	Applied bool     `json:"applied"`
	Refused string   `json:"refused,omitempty"`
	Left    []string `json:"left,omitempty"`
	Undo    []string `json:"undo,omitempty"`
	// UndoMore are further commands, for the other services.
	UndoMore [][]string `json:"undo_more,omitempty"`
}

// carryOut asks, applies a plan and prints the result. It reports whether the cluster has changed.
func (a *app) carryOut(ctx context.Context, c *api.Client, plan api.ApplyPlan, flags changeFlags) (bool, error) {
	refusal := plan.Refusal(flags.force)
	result := serviceChanged{Services: append([]api.ServiceChange{}, plan.Services...), Changed: refusal == nil && len(plan.Services) > 0, Left: plan.Left}
	if result.Changed && !flags.dryRun {
		if err := a.applyPlan(ctx, c, plan, flags.yes); err != nil {
			return false, err
		}
		result.Applied = true
	}
	if refusal != nil {
		result.Refused = refusal.Error()
	}
	if result.Applied && flags.json {
		result.Undo, result.UndoMore = undoCommands(plan)
	}
	switch {
	case flags.json:
		return result.Applied, errors.Join(refusal, json.NewEncoder(a.stdout).Encode(result))
	case result.Applied:
		fmt.Fprintln(a.stdout, "applied")
	}
	return result.Applied, refusal
}

// undoCommands has the commands that revert a plan, or none if commands cannot revert all of it.
func undoCommands(plan api.ApplyPlan) (first []string, more [][]string) {
	r := servicetext.UndoAll(effectsOf(plan))
	all := slices.Concat(r.Removals, r.Sets, r.Adds)
	if len(all) == 0 || len(r.Lost) > 0 || r.Swapped != nil {
		return nil, nil
	}
	return all[0], all[1:]
}

func (a *app) applyPlan(ctx context.Context, c *api.Client, plan api.ApplyPlan, yes bool) error {
	if !yes {
		if err := a.confirm("Change the cluster?"); err != nil {
			return err
		}
	}
	err := c.Apply(ctx, plan.Changes)
	for _, s := range plan.Services {
		if s.Nobody && err == nil {
			fmt.Fprintf(a.stderr, "warning: no node can serve %s; `earshot status` says why\n", s.Name)
		}
	}
	return err
}
