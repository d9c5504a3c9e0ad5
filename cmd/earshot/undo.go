package main

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/internal/shell"
	"earshot/internal/servicetext"
	"earshot/raftstore/cluster"
)

// commandLine writes an earshot command for a shell. It goes to the agent that this one has talked to.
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

// sayUndo prints the commands that revert changes, in an order in which no two services have one port.
func (a *app) sayUndo(changes []cluster.ServiceChange) {
	resized := map[netip.Addr]int{}
	for _, c := range changes {
		if c.Was != nil && c.Definition != nil && !slices.Equal(c.Was.Ports, c.Definition.Ports) {
			resized[c.Was.Address.Addr()]++
		}
	}
	var removals, sets, adds []string
	var together []cluster.Definition // they may have swapped ports
	for _, c := range changes {
		switch words := servicetext.Undo(c.Was, c.Definition); {
		case words == nil:
			adds = append(adds, "earshot apply    # on a node whose config file has "+c.Service+" as it was, with its health check")
		case c.Was == nil:
			removals = append(removals, a.commandLine(words))
		case c.Definition == nil:
			adds = append(adds, a.commandLine(words))
		case resized[c.Was.Address.Addr()] > 1:
			together = append(together, *c.Was)
		default:
			sets = append(sets, a.commandLine(words))
		}
	}
	if together != nil {
		sets = append(sets, `printf '%s\n' `+quoted(config.Export(together))+" | "+a.commandLine([]string{"earshot", "apply", "--yes", "-"}))
	}
	for _, line := range slices.Concat(removals, sets, adds) {
		fmt.Fprintln(a.stdout, "to undo:", line)
	}
}
