// Package rollback hands the virtual IPs of one machine back to its keepalived. It runs in the guard of package cutover:
// after a migration that has failed, and for `earshot leave --to`.
//
// An agent that stops, or loses a service, resets its connections. So the agent is killed, and its rules are flushed.
// keepalived listens for three adverts before it adds an address. Meanwhile a stand-in on lo serves the clients.
package rollback

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/internal/cutover"
	"earshot/cmd/earshot/internal/keepalived"
	"earshot/cmd/earshot/internal/units"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/nft"
)

// agentLimit is how long an agent may take to end, or to start.
const agentLimit = 15 * time.Second

// Guard is the main function of a guard.
func Guard(ctx context.Context, orders io.Reader, stdout, stderr io.Writer) int {
	// logind ends all processes of a session, and the terminal may be gone.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGPIPE)
	_ = syscall.Setpriority(syscall.PRIO_PGRP, 0, -20) // clients wait for it, but it works without
	return cutover.Serve(orders, stderr, func(order cutover.Order) error {
		g := &guard{Order: order, cluster: cutover.Cluster{Agent: api.NewClient(order.Socket), Node: order.Node}, state: agent.Removal{DataDir: order.DataDir}}
		err := g.run(ctx)
		if left := nft.RemoveVRRPRules(); left != nil {
			g.say("warning", "%v", left)
		}
		_, _ = g.report.WriteTo(stdout) // only at the end, because a terminal may block
		return err
	})
}

type guard struct {
	cutover.Order
	cluster cutover.Cluster
	state   agent.Removal
	kernel  agent.HostKernel
	report  bytes.Buffer
}

func (g *guard) say(what, format string, args ...any) {
	fmt.Fprintf(&g.report, "%-10s %s\n", what, fmt.Sprintf(format, args...))
}

func (g *guard) run(ctx context.Context) error {
	if g.Committed {
		return g.complete(ctx)
	}
	if g.Rollback {
		return g.rollBack(ctx)
	}
	committed := g.cluster.Withdraw(ctx)
	if !committed {
		defer g.awaitOtherMasters(ctx)
		return errors.Join(g.handBack(ctx), g.cleanUp())
	}
	if err := g.complete(ctx); err != nil {
		return err
	}
	return cutover.ErrCommitted
}

// complete makes the migration last.
func (g *guard) complete(ctx context.Context) error {
	_, err := units.Ctl(ctx, "enable", units.Agent)
	if err == nil {
		err = keepalived.Disable(ctx)
	}
	if err != nil {
		return hint.Add(err, "before the next boot, run: systemctl enable earshot; systemctl disable keepalived")
	}
	g.say("enabled", "%s, and disabled %s", units.Agent, keepalived.Unit)
	return hint.Add(g.cluster.Spread(ctx), "one node keeps all clients until you run `earshot move --unpin`")
}

func (g *guard) rollBack(ctx context.Context) error {
	err := g.handBack(ctx)
	if err != nil {
		return errors.Join(err, g.resume(ctx))
	}
	if len(g.Services) == 0 { // this machine has no keepalived
		return g.cleanUp()
	}
	err = keepalived.Enable(ctx)
	if err != nil {
		return err
	}
	g.say("enabled", "%s, and disabled %s", keepalived.Unit, units.Agent)
	return g.cleanUp()
}

// killAgent ends the agent without a word to its clients. The seal keeps the next one from starting.
func (g *guard) killAgent(ctx context.Context) {
	err := g.state.Seal()
	if err == nil { // without a data directory, no agent has run
		_, _ = units.Ctl(ctx, "kill", "--signal=SIGKILL", units.Agent) // it fails if none runs
	}
}

// flush removes the rules and the addresses, as soon as the agent has let go of the kernel.
func (g *guard) flush(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, agentLimit)
	defer cancel()
	protocol.Await(ctx, 2*time.Millisecond, func() bool {
		_, err = g.kernel.Flush()
		return err == nil
	})
	return err
}

// resume puts the node back into its cluster after keepalived has failed.
func (g *guard) resume(ctx context.Context) error {
	if g.Stopped {
		_ = keepalived.Stop(ctx) // it may not have started
	}
	os.Remove(filepath.Join(g.DataDir, setup.LeftMark))
	_, err := units.Ctl(ctx, "enable", "--now", "--no-block", units.Agent)
	if err != nil {
		return err
	}
	g.say("started", "%s again", units.Agent)
	if g.Before == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, agentLimit)
	defer cancel()
	protocol.Await(ctx, 100*time.Millisecond, func() bool {
		err = g.cluster.Scatter(ctx, g.Before)
		return err == nil
	})
	return err
}

// cleanUp leaves the machine so that `init --from` or `join --from` works again.
func (g *guard) cleanUp() error {
	err := g.state.Erase()
	os.Remove(filepath.Join(g.DataDir, setup.LeftMark))
	for _, path := range g.Made {
		os.Remove(path)
	}
	missing := os.Rename(g.Config, g.Config+".old")
	if missing == nil {
		g.say("kept", "the config as %s.old", g.Config)
	}
	return err
}
