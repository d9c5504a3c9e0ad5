// Command earshot runs a node of a cluster without a load balancer (earshot agent). All its
// other commands talk to such a node, or prepare one.
package main

import (
	"context"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/host/boot"
	"earshot/cmd/earshot/host/firewall"
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/cmd/earshot/migrate/rollback"
	"earshot/cmd/earshot/render"
	"earshot/internal/subprocess"
	"earshot/internal/text/plain"
)

func main() {
	if subprocess.IsHelper(os.Args) { // the agent starts hooks and checks through itself
		os.Exit(subprocess.ExecHelper(os.Args))
	}
	if firewall.IsReader(os.Args) {
		os.Exit(firewall.RunReader(context.Background(), os.Stdin, os.Stdout))
	}
	if cutover.IsWatchdog(os.Args) {
		os.Exit(rollback.Watchdog(context.Background(), os.Stdin, os.Stdout, os.Stderr))
	}
	a := app{
		stdout:    &plain.Writer{To: os.Stdout},
		stderr:    &plain.Writer{To: os.Stderr},
		terminal:  render.TerminalOf(os.Stdout),
		kernel:    agent.HostKernel{},
		runAgent:  agent.Run,
		checkBoot: boot.Check,
		question:  func(text string) (string, bool) { return render.Ask(os.Stdin, os.Stdout, text) },
		reaches:   reaches,
	}
	os.Exit(a.run(context.Background(), os.Args[1:]))
}

// keepCommandOrder lists the commands in the order in which one needs them. The setting is global, and tests run
// commands side by side.
var keepCommandOrder = sync.OnceFunc(func() { cobra.EnableCommandSorting = false })

// rootCommand has all commands, in the groups of the help text.
func (a *app) rootCommand() *cobra.Command {
	a.socket = config.AgentSocket()
	root := &cobra.Command{
		Use:                "earshot",
		Short:              "Active-active high availability: servers share a virtual IP without a load balancer",
		SilenceErrors:      true,
		SilenceUsage:       true,
		DisableSuggestions: true, // usageHint has them
		CompletionOptions:  cobra.CompletionOptions{DisableDefaultCmd: true},
		// How many letters a mistyped command may differ from the one that is suggested.
		SuggestionsMinimumDistance: 2,
	}
	root.SetFlagErrorFunc(explainFlag)
	root.SetUsageFunc(withPlainSwitches(root.UsageFunc()))
	group := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, c := range commands {
			c.GroupID = title
		}
		root.AddCommand(commands...)
	}
	keepCommandOrder()
	group("Set up a cluster:", a.initCommand(), a.joinCommand(), a.inviteCommand(), a.checkCommand(), a.validateCommand(), a.importCommand(), a.keygenCommand())
	group("Look at the cluster:", a.statusCommand(), a.whichCommand(), a.eventsCommand(), a.reportCommand())
	group("Change the cluster:", a.outCommand(), a.inCommand(), a.moveCommand(), a.serviceCommand(), a.applyCommand(), a.forgetCommand(), a.keyCommand())
	group("Manage this machine's part:", a.agentCommand(), a.reloadCommand(), a.leaveCommand(), a.flushCommand(), a.recoverCommand())
	root.AddCommand(a.versionCommand(), a.completionCommand())
	root.AddCommand(buildCommands()...)
	return root
}
