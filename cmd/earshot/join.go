package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
)

func (a *app) joinCommand() *cobra.Command {
	m := setup.Machine{Out: a.stdout, Kernel: a.kernel}
	var witness, yes bool
	var from setup.From
	cmd := &cobra.Command{
		Use:   "join HOST[:PORT] CODE",
		Short: "Make this machine a node of a running cluster",
		Long: `Make this machine a node of the cluster of HOST. CODE is from "earshot init" or "earshot
invite" on that machine, and works once. The command gets the key and the services from
there, writes the files and starts the agent. If a step fails, or you interrupt the
command, all steps are undone, and this machine can use the code again.

With - in place of the arguments, it reads them from standard input. So the code appears
in no shell's history.

--from is for a backup of keepalived: "earshot init --from" prints that line on the master.`,
		Example: `  earshot join 192.168.56.11 XIUG-H56S-PO2H-3PTV-RKTF-2F7E-VY
  ssh n1 sudo earshot invite -q | sudo earshot join -`,
		Args: cobra.ArbitraryArgs,
	}
	a.machineFlags(cmd, &m)
	cmd.Flags().BoolVar(&witness, "witness", false, "the node votes, and serves no clients")
	cmd.Flags().StringVar(&m.Interface, "interface", "", "the interface for virtual IPs outside this machine's networks; by default the one like HOST's")
	fromFlags(cmd, &from, &yes)
	cmd.Flags().StringSliceVar(&from.Servers, "servers", nil, "with --from: further `ports` on which this machine must have a server, as the master has")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkFromFlags(cmd, "witness", "interface"); err != nil {
			return err
		}
		if len(args) == 1 && args[0] == "-" {
			line, err := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
			args = strings.Fields(line)
			if len(args) == 0 {
				return hint.Add(fmt.Errorf("nothing comes from standard input: %w", cmp.Or(err, io.EOF)), "earshot invite -q | earshot join -")
			}
		}
		if len(args) < 2 {
			return fmt.Errorf("CODE is missing: earshot %s", cmd.Use)
		}
		a.understood = true
		host, code := args[0], strings.Join(args[1:], "")
		if from.File != "" {
			return a.joinFrom(cmd.Context(), m, from, host, code, yes)
		}
		return setUp(cmd.Context(), m.DryRun, func(ctx context.Context) error { return m.Join(ctx, host, code, witness) })
	}
	return cmd
}

func (a *app) inviteCommand() *cobra.Command {
	var request api.InviteRequest
	var limit string
	var quiet bool
	cmd := &cobra.Command{
		Use:   "invite",
		Short: "Print the command with which another machine joins",
		Long: `Print the command with which another machine joins this cluster. Its code works once,
for half an hour, and while this node's agent runs.`,
		Args: byUse,
	}
	cmd.Flags().StringVar(&limit, "for", "30m", "how long the code is valid, at most 24h")
	cmd.Flags().IntVar(&request.Nodes, "nodes", 1, "how many machines can use the code")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only the host and the code, for earshot join -")
	return a.clientCommand(cmd, func(cmd *cobra.Command, c *api.Client, _ []string) error {
		var err error
		request.For, err = typed.Duration(limit)
		if err != nil {
			return hint.Misuse(fmt.Errorf("--for: %w", err))
		}
		i, err := c.Invite(cmd.Context(), request)
		switch {
		case err != nil:
			return err
		case quiet:
			fmt.Fprintln(a.stdout, i.Host, i.Code)
		default:
			until := time.Now().Add(request.For).Format("15:04")
			fmt.Fprintf(a.stdout, "On the other machine, until %s:\n  sudo earshot join %s %s\n", until, i.Host, i.Code)
		}
		return nil
	})
}
