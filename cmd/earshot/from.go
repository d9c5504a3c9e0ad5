package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/setup"
	"earshot/raftstore/cluster"
)

// mostNodes is as many as one invitation takes.
const mostNodes = 100

// fromFlags adds the flags with which init and join replace a running keepalived.
func fromFlags(cmd *cobra.Command, from *setup.From, yes *bool) {
	cmd.Flags().StringVar(&from.File, "from", "", "take the virtual IPs over from the running keepalived, whose config is this `file`")
	cmd.Flags().StringVar(&from.Edited, "edited", "", "with --from: your version of the imported config. If this `file` is missing, it is written")
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "with --from: do not ask")
	_ = cmd.MarkFlagFilename("from") // fails only for a flag that is not there
	_ = cmd.MarkFlagFilename("edited", "yaml", "yml")
}

// checkFromFlags refuses flags that would have no effect. others are those that do not go with --from.
func checkFromFlags(cmd *cobra.Command, others ...string) error {
	given := cmd.Flags().Changed
	for _, name := range []string{"edited", "nodes", "servers", "yes"} {
		if given(name) && !given("from") {
			return fmt.Errorf("--%s needs --from", name)
		}
	}
	for _, name := range others {
		if given(name) && given("from") {
			return fmt.Errorf("--%s does not go with --from", name)
		}
	}
	return nil
}

func (a *app) initFrom(ctx context.Context, m setup.Machine, from setup.From, args []string, yes bool) error {
	for _, arg := range args {
		key, value, _ := config.CutSetting(arg)
		if key != "active" || typed.Word(value) != cluster.ActiveOne {
			return fmt.Errorf("--from takes the services from one file, so %q is too much; active=one and --edited change what it imports", arg)
		}
		from.OneActive = true
	}
	if from.Nodes < 0 || from.Nodes > mostNodes {
		return fmt.Errorf("--nodes: must be 1 to %d", mostNodes)
	}
	a.understood = true
	return a.migrate(ctx, from, yes, m.InitFrom)
}

func (a *app) joinFrom(ctx context.Context, m setup.Machine, from setup.From, host, code string, yes bool) (err error) {
	from.Servers, err = typed.Ports(from.Servers)
	if err != nil {
		return hint.Misuse(fmt.Errorf("--servers: %w", err))
	}
	return a.migrate(ctx, from, yes, func(ctx context.Context, from setup.From) error { return m.JoinFrom(ctx, host, code, from) })
}

// confirmUntil is confirm for a command that catches Ctrl-C.
func (a *app) confirmUntil(ctx context.Context, question string) error {
	answered := make(chan error, 1)
	go func() { answered <- a.confirm(question) }()
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		fmt.Fprintln(a.stdout)
		return errNothingDone
	}
}

// migrate replaces this machine's keepalived. Even a dry run needs root, to see the servers.
func (a *app) migrate(ctx context.Context, from setup.From, yes bool, f func(context.Context, setup.From) error) (err error) {
	if os.Geteuid() != 0 {
		return fs.ErrPermission
	}
	from.File, err = filepath.Abs(from.File) // the printed commands run elsewhere
	if err != nil {
		return err
	}
	if err := checkAnswers(config.AgentSocket()); err != nil {
		return err
	}
	ctx, stop := holdSignals(ctx)
	defer stop()
	from.Confirm = func() error {
		if yes {
			return nil
		}
		return a.confirmUntil(ctx, "Go on?")
	}
	return f(ctx, from)
}

// holdSignals ends a context at Ctrl-C, or when the terminal is lost. The command then reports how its watchdog fares.
func holdSignals(ctx context.Context) (context.Context, context.CancelFunc) {
	// A write to a closed socket raises SIGPIPE, too, so that signal is no reason to end.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
}
