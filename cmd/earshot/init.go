package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/setup"
)

func (a *app) initCommand() *cobra.Command {
	m := setup.Machine{Out: a.stdout, Kernel: a.kernel, Typed: a.typed}
	var first setup.First
	var from setup.From
	var yes bool
	cmd := &cobra.Command{
		Use:   "init ADDRESS [PORT...] [KEY=VALUE...]",
		Short: "Make this machine the first node of a new cluster",
		Long: `Make this machine the first node of a new cluster, whose nodes share ADDRESS. The command
finds the interface, checks that no machine has the address, writes the key and the config,
and starts the agent. Then it prints the command for the next node. If a step fails, or you
interrupt the command, all steps are undone. The same command again does no harm.

Start your servers first: each PORT that has one gets a health check. A number alone means
TCP, but 53 means TCP and UDP. For an ADDRESS outside this machine's networks, name the
interface with --interface. KEY=VALUE sets any other key of the service (man earshot.yaml).
With active=one, one node serves at a time and the others stand by. If a port leads to a
database or a file server, the command stops, and prints your choices.

With --from in place of ADDRESS, run it on keepalived's master. It imports the config, shows
its plan, and prints a line for each backup. When these have joined, the cluster takes the
virtual IPs over from keepalived, under load. If a test fails, or you interrupt a command,
keepalived serves again. The backups will serve clients, too, unless you add active=one.
See docs/from-keepalived.md.`,
		Example: `  earshot init 192.168.56.20 80 443
  earshot init 192.168.56.20 http mac_mode=stealth --dry-run
  earshot init 192.168.56.20 5432 name=db active=one check=http://127.0.0.1:8008/primary
  earshot init --from /etc/keepalived/keepalived.conf`,
		Args: cobra.ArbitraryArgs,
	}
	a.machineFlags(cmd, &m)
	cmd.Flags().StringVar(&first.Name, "name", "", "the name of the service; by default web, dns, mail, db or service")
	cmd.Flags().StringVar(&first.Interface, "interface", "", "the interface towards the clients; by default the one whose network has ADDRESS")
	fromFlags(cmd, &from, &yes)
	cmd.Flags().IntVar(&from.Nodes, "nodes", 0, "with --from: how many machines run keepalived; by default those of unicast_peer, or else two")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkFromFlags(cmd, "name", "interface"); err != nil {
			return err
		}
		if from.File != "" {
			return a.initFrom(cmd.Context(), m, from, args, yes)
		}
		if len(args) == 0 {
			return fmt.Errorf("ADDRESS is missing: earshot %s", cmd.Use)
		}
		a.understood = true
		first.Address, first.Ports = args[0], args[1:]
		return setUp(cmd.Context(), m.DryRun, func(ctx context.Context) error { return m.Init(ctx, first) })
	}
	return cmd
}

// machineFlags adds the flags of the commands that make this machine a node.
func (a *app) machineFlags(cmd *cobra.Command, m *setup.Machine) {
	a.configFlag(cmd, &m.Config)
	cmd.Flags().StringVar(&m.Node, "node", "", "the name of this node; by default the host name")
	cmd.Flags().BoolVar(&m.DryRun, "dry-run", false, "show the config, and change nothing")
	cmd.Flags().BoolVar(&m.Idle, "no-start", false, "do not start the agent")
}

// setUp makes this machine a node. That needs root, but a dry run tries it all the same. Ctrl-C has it
// undone, and a second one ends the command at once.
func setUp(ctx context.Context, dryRun bool, f func(context.Context) error) error {
	if os.Geteuid() != 0 && !dryRun {
		return fs.ErrPermission
	}
	if err := checkAnswers(config.AgentSocket()); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	return f(ctx)
}
