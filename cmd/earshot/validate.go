package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/render"
)

func (a *app) validateCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "validate FILE",
		Short: "Check a node's config or a file of services, on any machine",
		Long: `Check a node's config, or a file of services for "earshot apply". "-" is standard input.
A file with a key of a node, such as listen, is a node's config.

The command needs no root, agent, key or interface, so it suits CI. It prints each error
with its line, and exits with 0 or 1. To try the services on the nodes, use
"earshot apply --dry-run"; to check a machine, "earshot check".`,
		Args: byUse,
		RunE: a.does(func(_ *cobra.Command, args []string) error {
			file, err := config.Validate(args[0])
			for _, w := range file.Warnings {
				fmt.Fprintln(a.stderr, "warning:", w)
			}
			if err != nil {
				return err
			}
			kind := "a file"
			if file.OfNode {
				kind = "a node's config"
			}
			fmt.Fprintf(a.stdout, "valid: %s with %s\n", kind, render.Plural(file.Services, "service"))
			return nil
		}),
	}
}
