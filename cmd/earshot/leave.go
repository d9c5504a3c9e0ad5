package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/render"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/internal/container"
	"earshot/internal/text/words"
)

const (
	// agentEndLimit is how long the agent of a removed node may take to end.
	agentEndLimit = 15 * time.Second
	// pollInterval is the time between two questions to an agent that is busy with a command.
	pollInterval = 100 * time.Millisecond
	// rotateAdvice follows the removal of a node.
	rotateAdvice = "still knows the cluster key. To lock it out, run `earshot key rotate`"
	// containerAdvice comes beforehand, because an engine kills all processes of a container when its agent ends.
	containerAdvice = "In the agent's own container, this command ends with the agent. If so, finish with `docker compose run --rm earshot leave`."
)

func (a *app) leaveCommand() *cobra.Command {
	var file, to string
	var yes, now bool
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Remove this node from the cluster, without an outage",
		Long: `Remove this node from the cluster. The command drains it, hands over its vote, removes
it, stops and disables the agent, cleans the kernel and erases the state in data_dir.
The config and the key file stay. "earshot join" makes the machine a node again.

It refuses if a service or the quorum depends on this node. If it is interrupted, run it
again. For maintenance, use "earshot out". For a node that is dead, run "earshot forget"
on another one.

With --to the whole cluster goes back to keepalived, as after "earshot init --from". Run it
on each node, keepalived's master first. That node gets all clients, waits until the others
are drained, and hands the virtual IPs to its keepalived.`,
		Args: byUse,
	}
	a.configFlag(cmd, &file)
	yesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&now, "now", false, "do not wait for open connections: reset them")
	cmd.Flags().StringVar(&to, "to", "", "give the virtual IPs back to keepalived, whose config is this `file`")
	_ = cmd.MarkFlagFilename("to") // fails only for a flag that is not there
	cmd.RunE = a.does(func(cmd *cobra.Command, _ []string) error {
		if _, err := os.Stat(file); to != "" && errors.Is(err, os.ErrNotExist) {
			fmt.Fprintf(a.stdout, "nothing to do: this machine has no %s, so it is no node\n", file)
			return nil
		}
		cfg, err := config.Load(file)
		if err != nil {
			return err
		}
		if _, err := os.ReadDir(cfg.DataDir); errors.Is(err, os.ErrPermission) {
			return err
		}
		if err := checkAnswers(cfg.Socket); err != nil {
			return err
		}
		l := leaving{app: a, cfg: cfg, agent: api.NewClient(cfg.Socket), removal: agent.Removal{DataDir: cfg.DataDir}, yes: yes, now: now}
		if to != "" {
			return l.returnTo(cmd.Context(), to)
		}
		return agent.LastWords{Socket: cfg.Socket}.Add(l.run(cmd.Context()))
	})
	return cmd
}

// leaving is one run of `earshot leave`. Each step finds out whether an earlier run has done it.
type leaving struct {
	*app
	cfg      config.Config
	agent    *api.Client
	removal  agent.Removal
	yes, now bool
}

func (l leaving) run(ctx context.Context) error {
	plan, err := l.plan(ctx)
	if err != nil {
		return err
	}
	if !l.yes {
		if err := l.confirm("Go on?"); err != nil {
			return err
		}
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	err = l.removeAndCleanUp(ctx, plan)
	if err != nil && ctx.Err() != nil {
		return hint.Add(errors.New("interrupted"), "run `earshot leave` again; while the node is still a member, `earshot in` brings it back")
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(l.stdout, "%s has left the cluster.\nThis machine %s on another node.\n", l.cfg.Node, rotateAdvice)
	return nil
}

func (l leaving) removeAndCleanUp(ctx context.Context, plan api.LeavePlan) error {
	if !l.removal.Done() {
		if err := l.remove(ctx, plan); err != nil {
			return err
		}
	}
	return l.cleanUp(ctx)
}

// plan says what is left to do, or why the node cannot leave.
func (l leaving) plan(ctx context.Context) (plan api.LeavePlan, err error) {
	if !l.removal.Done() {
		plan, err = l.agent.PlanLeave(ctx)
	}
	switch {
	case l.removal.Done():
		fmt.Fprintf(l.stdout, "%s is not a member any more. What is left of the cluster on this machine will be removed.\n", l.cfg.Node)
		return plan, nil
	case errors.Is(err, api.ErrNoAgent):
		return plan, hint.Add(err, "the node needs its agent to leave: systemctl start earshot. If that cannot run, use `earshot forget` on another node")
	case err != nil:
		return plan, err
	case plan.Node != l.cfg.Node:
		return plan, hint.Add(fmt.Errorf("%s is the config of %s, but the agent at %s is %s", l.cfg.File, l.cfg.Node, l.cfg.Socket, plan.Node),
			"name the agent's own config with --config")
	}
	fmt.Fprintf(l.stdout, "%s will leave the cluster, which goes on with %s. Its agent will be stopped, and its state in %s erased.\n",
		plan.Node, words.Names(plan.Others), l.cfg.DataDir)
	l.sayListed(ctx, l.agent, plan.Node)
	if container.InImage() {
		fmt.Fprintln(l.stdout, containerAdvice)
	}
	return plan, nil
}

// remove drains the node, and has the agent remove it from the cluster.
func (l leaving) remove(ctx context.Context, plan api.LeavePlan) error {
	if err := l.drain(ctx, plan); err != nil {
		return l.checkRemoved(ctx, plan, err)
	}
	if !l.now {
		if err := l.awaitSenders(ctx, l.agent, plan.Node); err != nil {
			return hint.Add(fmt.Errorf("%s is out, but has not left: %w", plan.Node, err), hint.Of(err)+"; `earshot leave --now` goes on regardless")
		}
	}
	fmt.Fprintf(l.stdout, "removing %s from the cluster\n", plan.Node)
	return l.checkRemoved(ctx, plan, l.agent.Leave(ctx))
}

// checkRemoved returns nil if the agent has noted its removal, whatever the result err of the last request to it was.
func (l leaving) checkRemoved(ctx context.Context, plan api.LeavePlan, err error) error {
	var refused *api.RemoteError
	if err != nil && !errors.As(err, &refused) { // the agent may end before it answers, or notes why
		waiting, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		protocol.Await(waiting, pollInterval, l.removal.Done)
	}
	switch {
	case l.removal.Done():
		return nil
	case err == nil:
		return fmt.Errorf("%s has left, but its agent does not use %s: nothing is cleaned up", plan.Node, l.cfg.DataDir)
	case refused != nil:
		return err
	}
	return hint.Add(err, "run `earshot leave` again when the agent runs")
}

func (l leaving) drain(ctx context.Context, plan api.LeavePlan) error {
	if plan.Drained {
		return nil
	}
	if _, err := l.agent.Wish(ctx, api.WishRequest{Out: true, Cut: l.now}); err != nil {
		return err
	}
	fmt.Fprintf(l.stdout, "%s is out: new connections go to the other nodes\n", plan.Node)
	watch := render.DrainWatch{Node: plan.Node, Ask: l.agent.Status, W: l.stdout, Redraw: l.terminal.Interactive, Cut: l.now, Leaves: true}
	err := watch.Run(ctx)
	if err != nil {
		if again, _ := l.agent.PlanLeave(ctx); again.Drained { // it lost its lease, and so its connections
			return nil
		}
	}
	return err
}

// cleanUp removes a node from its machine, after the cluster has removed it.
func (l leaving) cleanUp(ctx context.Context) error {
	if err := l.removal.Seal(); err != nil {
		return err
	}
	// With another config, the unit is for another agent, such as a node beside this witness.
	if file, _ := filepath.Abs(l.cfg.File); file == config.DefaultFile {
		found, err := setup.Disable(ctx)
		if err != nil {
			return err
		}
		if found {
			fmt.Fprintln(l.stdout, "stopped and disabled earshot.service, and removed its order with the servers")
		}
	}
	ending, cancel := context.WithTimeout(ctx, agentEndLimit)
	defer cancel()
	var err error
	protocol.Await(ending, pollInterval, func() bool {
		err = nil
		if agentRuns(ctx, l.agent) {
			err = hint.Add(errors.New("the agent still runs"), "stop it, and run `earshot leave` again")
		} else if !l.cfg.Witness {
			_, err = l.kernel.Flush() // it refuses until the agent has let go of the kernel
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	if !l.cfg.Witness {
		fmt.Fprintln(l.stdout, "removed the rules and the virtual IPs from the kernel")
	}
	if err := l.removal.Erase(); err != nil {
		return err
	}
	fmt.Fprintf(l.stdout, "erased the state in %s\n", l.cfg.DataDir)
	return nil
}
