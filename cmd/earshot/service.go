package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/coordinator/services/servicetext"
	"earshot/raftstore/cluster"
)

func (a *app) serviceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "service",
		Short: "Add, change, remove or list the cluster's services",
		Long: `Add, change, remove or list the services of the whole cluster, on any node. The cluster
stores each service with its health check, so no config file needs an edit.`,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("say what to do: earshot service add, set, remove, list or export")
			}
			return fmt.Errorf("unknown command %q: earshot service has add, set, remove, list and export", args[0])
		},
	}
	cmd.AddCommand(a.serviceAddCommand(), a.serviceSetCommand(), a.serviceRemoveCommand(), a.serviceListCommand(), a.serviceExportCommand())
	return cmd
}

// needs is the check of a command's arguments: it names the first one that is missing.
func needs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return fmt.Errorf("%s is missing: earshot service %s", names[len(args)], cmd.Use)
		}
		return nil
	}
}

func (a *app) serviceAddCommand() *cobra.Command {
	var flags changeFlags
	var first setup.First
	var checks []string
	cmd := &cobra.Command{
		Use:   "add ADDRESS [PORT...] [KEY=VALUE...]",
		Short: "Add a service to the cluster",
		Long: `Add a service at the virtual IP ADDRESS to the whole cluster. As "earshot init" does, the
command finds the interface, checks that no machine has the address, and chooses a health
check for each PORT that has a server on this node. A node gets clients only after it has
passed the check. KEY=VALUE sets any other key of a service (man earshot.yaml). With
active=one, one node serves at a time and the others stand by. If a port leads to a database
or a file server, the command stops, and prints your choices.

In a check, the host name this-node stands for the own address of each node. Checks that run
a program, look at a file or a process, or have a password belong in each node's config file.`,
		Example: `  earshot service add 192.168.56.21 53
  earshot service add 192.168.56.22 443 --name api --check http://this-node:8080/ready nodes=n1,n2`,
		Args: needs("ADDRESS"),
	}
	flags.addTo(cmd)
	cmd.Flags().StringVar(&first.Name, "name", "", "the name of the service; by default web, dns, mail, db or service")
	cmd.Flags().StringVar(&first.Interface, "interface", "", "the interface towards the clients; by default the one whose network has ADDRESS")
	cmd.Flags().StringArrayVar(&checks, "check", nil, "a health `check` as in the config file, or none; can be repeated")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		var settings []string
		first.Address = args[0]
		for _, arg := range args[1:] {
			if strings.Contains(arg, "=") {
				settings = append(settings, arg)
			} else {
				first.Ports = append(first.Ports, arg)
			}
		}
		s, err := setup.Machine{Out: a.words(flags), Config: usualConfig(), Kernel: a.kernel, Typed: a.typed}.Draft(cmd.Context(), c, first, checks, settings)
		if err != nil {
			return err
		}
		change := cluster.ServiceChange{Service: s.Definition.Name, Was: s.Was, Definition: &s.Definition}
		return a.changeService(cmd.Context(), c, flags, change, s.Finish)
	})
}

func (a *app) serviceSetCommand() *cobra.Command {
	var flags changeFlags
	cmd := &cobra.Command{
		Use:   "set NAME KEY=VALUE...",
		Short: "Change keys of a service in the cluster",
		Long: `Change keys of a service in the whole cluster. Keys and values are those of the config file
(man earshot.yaml); KEY= sets the default. Open connections stay on their nodes. mac_mode
and other_ports change for the whole address. seed=NUMBER gives the service the hash seed of
another one, as "earshot check" advises. New ports, and a change of active, are judged as by
"earshot service add".

check= replaces all health checks, check+= adds one, and check-= removes one. A change after
which no node would serve is refused, unless you pass --force.`,
		Example: `  earshot service set web hash=sourceip-sourceport ports=80,443
  earshot service set web check+='{http: "http://127.0.0.1/alive", interval: 2s}'
  earshot service set web check-=http://127.0.0.1/alive`,
		Args: needs("NAME", "KEY=VALUE"),
	}
	flags.addTo(cmd)
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		was, have, err := findService(cmd.Context(), c, args[0])
		if err != nil {
			return err
		}
		settings, seed, err := cutSeed(args[1:])
		if err != nil {
			return err
		}
		is, warnings, err := setup.Machine{Out: a.words(flags), Typed: a.typed}.Revise(cmd.Context(), was, settings, have.Services)
		if err != nil {
			return err
		}
		for _, w := range warnings {
			fmt.Fprintln(a.stderr, "warning:", w)
		}
		if slices.Contains(have.InFile, was.Name) {
			fmt.Fprint(a.words(flags), fileEdit(was, is, settings))
		}
		return a.changeService(cmd.Context(), c, flags, cluster.ServiceChange{Service: was.Name, Was: &was, Definition: &is, Reseed: seed}, nil)
	})
}

// fileEdit says how to make a change in a config file that has the service. Its checks count, and other keys must agree.
func fileEdit(was, is cluster.Definition, settings []string) string {
	keys := servicetext.Changed(was, is)
	for _, setting := range settings {
		key, _, _ := config.CutSetting(setting)
		keys = append(keys, cmp.Or(config.EditedKey(setting), key))
	}
	if len(keys) == 0 {
		return ""
	}
	var edit strings.Builder
	fmt.Fprintf(&edit, "note: this node's config file has %s, too. Make this edit there on each node, and run `earshot reload`:\n", was.Name)
	lines := config.StoredLines(is)
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		if i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, key+": ") }); i >= 0 {
			fmt.Fprintf(&edit, "    %s\n", lines[i])
		} else {
			fmt.Fprintf(&edit, "    # delete the key %s\n", key)
		}
	}
	return edit.String()
}

// cutSeed takes seed=NUMBER out of the settings. It is no key of a definition: no file has to know it.
func cutSeed(all []string) (others []string, seed uint32, _ error) {
	for _, setting := range all {
		key, value, found := config.CutSetting(setting)
		if key != "seed" || !found {
			others = append(others, setting)
			continue
		}
		n, err := strconv.ParseUint(typed.Trim(value), 0, 32)
		if err != nil || n == 0 || seed != 0 {
			return nil, 0, hint.Add(hint.Misusef("seed: %.40q is not one number from 1 to %d", value, uint32(math.MaxUint32)), "`earshot status --json` has the seed of each service")
		}
		seed = uint32(n)
	}
	return others, seed, nil
}

func (a *app) serviceRemoveCommand() *cobra.Command {
	var flags changeFlags
	cmd := &cobra.Command{
		Use:     "remove NAME",
		Aliases: []string{"rm", "delete"},
		Short:   "Remove a service from the cluster",
		Long:    `Remove a service from the whole cluster. Its open connections break.`,
		Args:    cobra.MatchAll(needs("NAME"), cobra.MaximumNArgs(1)),
	}
	flags.addTo(cmd)
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		was, have, err := findService(cmd.Context(), c, args[0])
		if err != nil {
			return err
		}
		if slices.Contains(have.InFile, was.Name) {
			fmt.Fprintf(a.words(flags), "note: this node's config file has %s, too; change it there as well, or `earshot status` warns\n", was.Name)
		}
		return a.changeService(cmd.Context(), c, flags, cluster.ServiceChange{Service: was.Name, Was: &was}, nil)
	})
}

// findService returns the cluster's definition of a service, and all services.
func findService(ctx context.Context, c *api.Client, name string) (cluster.Definition, api.Services, error) {
	have, err := c.Services(ctx)
	if err != nil {
		return cluster.Definition{}, have, err
	}
	d, err := pickService(have.Services, func(d cluster.Definition) string { return d.Name }, name)
	return d, have, err
}

// pickService returns the service whose name was typed.
func pickService[S any](all []S, nameOf func(S) string, name string) (none S, _ error) {
	var names []string
	for _, s := range all {
		names = append(names, nameOf(s))
		if nameOf(s) == typed.Word(name) {
			return s, nil
		}
	}
	next := "`earshot service list` shows the services"
	if meant := typed.Near(typed.Word(name), names); meant != "" {
		next = "did you mean " + meant + "?"
	}
	return none, hint.Add(fmt.Errorf("%w %.40q", cluster.ErrUnknownService, name), next)
}

// changeService shows a change, asks, and applies it. finish, if there is one, runs once the cluster has it.
func (a *app) changeService(ctx context.Context, c *api.Client, flags changeFlags, change cluster.ServiceChange, finish func(context.Context, *api.Client)) error {
	if err := flags.check(); err != nil {
		return err
	}
	plan, err := c.PlanChange(ctx, change)
	if err != nil {
		return err
	}
	if !flags.json && len(plan.Services) > 0 {
		describeApply(a.stdout, plan)
	}
	applied, err := a.carryOut(ctx, c, plan, flags)
	if err == nil && !flags.json && len(plan.Services) == 0 {
		fmt.Fprintf(a.stdout, "nothing to change: the cluster has %s like that\n", change.Service)
	}
	if applied && finish != nil {
		finish(ctx, c)
	}
	if applied && !flags.json {
		a.sayUndo(plan)
	}
	return err
}
