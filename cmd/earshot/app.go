package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/render"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/internal/text/plain"
	"earshot/nft/spec"
)

// app is what the commands share. Tests replace the outside world.
type app struct {
	stdout, stderr io.Writer
	terminal       render.Terminal
	kernel         setup.Kernel
	runAgent       func(ctx context.Context, cfg config.Config, logger *slog.Logger) error
	// checkBoot finds what the machine's systemd and firewall would do to a node.
	checkBoot func(ctx context.Context, cfg config.Config) []spec.Finding
	// question asks at the terminal. Without a terminal nothing is asked.
	question func(text string) (answer string, asked bool)
	// reaches reports whether something listens at an address.
	reaches func(address string) bool

	typed  []string // the arguments
	socket string   // --socket, at first its default
	// understood: the command line is valid, and later errors are no misuse.
	understood bool
}

// run executes one command line and returns the exit status.
func (a *app) run(ctx context.Context, args []string) int {
	a.typed = args
	root := a.rootCommand()
	root.SetErr(a.stderr)
	if len(args) == 0 {
		root.SetOut(a.stderr)
		_ = root.Help() // what fails here is standard error
		return exitMisuse
	}
	root.SetOut(a.stdout)
	switch {
	case args[0] == "--version", args[0] == "-v":
		args[0] = "version"
	case args[0] == "help" && len(args) > 1:
		if topic, _, err := root.Find(args[1:]); err != nil || topic == root {
			if text, found := helpOnWarnings(args[1]); found && len(args) == 2 {
				fmt.Fprint(a.stdout, text)
				return exitDone
			}
			if strings.Contains(args[1], "_") { // no command has one
				report(a.stderr, hint.Add(fmt.Errorf("no warning has the code %q", args[1]), "`earshot help warnings` lists them"))
				return exitMisuse
			}
			args = args[1:] // an unknown command
		}
	}
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if state, isPlugin := errors.AsType[pluginState](err); isPlugin {
		return int(state)
	}
	if err != nil && !a.understood {
		err = hint.Add(hint.Misuse(err), usageHint(root, args))
	}
	if asksForPlugin(args) { // the status was not reached, and a monitor must not take the help's 0 for OK
		if err != nil {
			_ = reportAsPlugin(a.stdout, pluginUnknown, err.Error())
		}
		return int(pluginUnknown)
	}
	if err != nil {
		report(a.stderr, err)
	}
	return exitStatus(err)
}

// usageHint is a hint for a command line that is not valid.
func usageHint(root *cobra.Command, args []string) string {
	cmd, _, err := root.Find(args)
	if err == nil {
		return "see `" + cmd.CommandPath() + " --help`"
	}
	if does := elsewhere[args[0]]; does != "" {
		return "`" + does + "` does that"
	}
	if near := root.SuggestionsFor(args[0]); len(near) > 0 {
		return "did you mean " + strings.Join(near, " or ") + "?"
	}
	return "see `" + root.Name() + " --help`"
}

// elsewhere has what other programs call a thing, and the command for it.
var elsewhere = map[string]string{
	"start": "systemctl start earshot", "stop": "systemctl stop earshot", "restart": "systemctl restart earshot",
	"log": "journalctl -u earshot", "logs": "journalctl -u earshot", "man": "man earshot",
	"list": "earshot status", "ls": "earshot status", "show": "earshot status", "nodes": "earshot status", "members": "earshot status",
	"drain": "earshot out", "disable": "earshot out", "down": "earshot out",
	"rotate": "earshot key rotate", "rekey": "earshot key rotate",
	"enable": "earshot in", "up": "earshot in",
	"add": "earshot invite", "remove": "earshot forget", "delete": "earshot forget", "rm": "earshot forget",
}

// does marks the command line as valid before the command runs.
func (a *app) does(f func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		a.understood = true
		return f(cmd, args)
	}
}

// clientCommand is a command that talks to an agent.
func (a *app) clientCommand(cmd *cobra.Command, f func(*cobra.Command, *api.Client, []string) error) *cobra.Command {
	return a.timedClientCommand(cmd, func(cmd *cobra.Command, c *api.Client, args []string) error {
		if err := checkAnswers(a.socket); err != nil {
			return err
		}
		return f(cmd, c, args)
	})
}

// timedClientCommand is a clientCommand that itself limits the wait for an agent that does not answer.
func (a *app) timedClientCommand(cmd *cobra.Command, f func(*cobra.Command, *api.Client, []string) error) *cobra.Command {
	cmd.Flags().StringVar(&a.socket, "socket", a.socket, "the agent's socket; also "+config.EnvSocket)
	_ = cmd.MarkFlagFilename("socket") // fails only for a flag that is not there
	cmd.RunE = a.does(func(cmd *cobra.Command, args []string) error {
		err := agent.LastWords{Socket: a.socket}.Add(f(cmd, api.NewClient(a.socket), args))
		named := cmd.Flags().Changed("socket") || os.Getenv(config.EnvSocket) != ""
		if _, missing := os.Stat(usualConfig()); missing != nil && !named && errors.Is(err, api.ErrNoAgent) && hint.Of(err) == "" {
			err = hint.Add(err, "this machine has no "+usualConfig()+": `earshot init` or `earshot join` makes it a node")
		}
		return err
	})
	return cmd
}

func usualConfig() string { return cmp.Or(os.Getenv(config.EnvFile), config.DefaultFile) }

// configFlag adds --config to a command.
func (a *app) configFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "config", usualConfig(), "the node's config file; also "+config.EnvFile)
	_ = cmd.MarkFlagFilename("config", "yaml", "yml")
}

// statusOutput is standard output for the status. For people it has colours, and package render filters its texts.
func (a *app) statusOutput(asJSON bool) io.Writer {
	if asJSON {
		return a.stdout
	}
	return plain.Raw(a.stdout)
}

// screen returns that output as a screen. JSON is never redrawn.
func (a *app) screen(asJSON bool) *render.Screen {
	return &render.Screen{W: a.statusOutput(asJSON), Redraw: a.terminal.Interactive && !asJSON, Apart: !asJSON}
}

// yesFlag adds --yes to a command that asks.
func yesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask")
}

var errNothingDone = errors.New("nothing done")

// confirm returns nil if the answer to a question is yes.
func (a *app) confirm(question string) error {
	answer, asked := a.question(question + " [y/N] ")
	switch {
	case !asked:
		return hint.Add(hint.Misusef("nothing done: there is no terminal to ask on"),
			"read the text above, then run the command with --yes")
	case typed.Word(answer) != "yes" && typed.Word(answer) != "y":
		return errNothingDone
	}
	return nil
}
