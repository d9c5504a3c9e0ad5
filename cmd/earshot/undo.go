package main

import (
	"fmt"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
	"earshot/coordinator/services/servicetext"
	"earshot/internal/text/shell"
	"earshot/raftstore/cluster"
)

// commandLine writes an earshot command for a shell. It goes to the agent that the running command has talked to.
func (a *app) commandLine(words []string) string {
	if a.socket != "" && a.socket != config.AgentSocket() {
		words = append(slices.Clone(words), "--socket", a.socket)
	}
	return quoted(words)
}

func quoted(words []string) string {
	var all []string
	for _, w := range words {
		all = append(all, shell.Quote(w))
	}
	return strings.Join(all, " ")
}

// sayUndo prints the commands that revert a plan.
func (a *app) sayUndo(plan api.ApplyPlan) {
	r := servicetext.UndoAll(effectsOf(plan))
	say := func(line string) { fmt.Fprintln(a.stdout, "to undo:", line) }
	for _, words := range slices.Concat(r.Removals, r.Sets) {
		say(a.commandLine(words))
	}
	if r.Swapped != nil {
		say(`printf '%s\n' ` + quoted(config.Export(r.Swapped)) + " | " + a.commandLine([]string{"earshot", "apply", "--yes", "-"}))
	}
	for _, words := range r.Adds {
		say(a.commandLine(words))
	}
	for _, service := range r.Lost {
		say("earshot apply    # on a node whose config file has " + service + " as it was, with its health check")
	}
}

// effectsOf has the services of a plan before and after. A refused plan has only what would be stored.
func effectsOf(plan api.ApplyPlan) []cluster.ServiceChange {
	if plan.Effects == nil {
		return plan.Changes
	}
	return plan.Effects
}
