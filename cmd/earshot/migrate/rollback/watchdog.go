// Package rollback hands the virtual IPs of one machine back to its keepalived. It runs in the watchdog of package cutover:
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
	"earshot/cmd/earshot/host/units"
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/cmd/earshot/migrate/keepalived"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/nft"
)

// agentLimit is how long an agent may take to end, or to start.
const agentLimit = 15 * time.Second

// Watchdog is the main function of a watchdog.
func Watchdog(ctx context.Context, updates io.Reader, stdout, stderr io.Writer) int {
	// logind ends all processes of a session, and the terminal may be gone.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGPIPE)
	_ = syscall.Setpriority(syscall.PRIO_PGRP, 0, -20) // clients wait for it, but it works without
	return cutover.Serve(updates, stderr, func(changes cutover.Changes) error {
		steps := cutover.Cluster{Agent: api.NewClient(changes.Socket), Node: changes.Node}
		w := &watchdog{Changes: changes, cluster: steps, host: thisHost{}, state: agent.Removal{DataDir: changes.DataDir}}
		err := w.run(ctx)
		if left := nft.RemoveVRRPRules(); left != nil {
			w.say("warning", "%v", left)
		}
		_, _ = w.report.WriteTo(stdout) // only at the end, because a terminal may block
		return err
	})
}

type watchdog struct {
	cutover.Changes
	cluster clusterSteps
	state   agent.Removal
	host    host
	report  bytes.Buffer
}

func (w *watchdog) say(what, format string, args ...any) {
	fmt.Fprintf(&w.report, "%-10s %s\n", what, fmt.Sprintf(format, args...))
}

func (w *watchdog) run(ctx context.Context) error {
	if w.Committed {
		return w.complete(ctx)
	}
	if w.Draining {
		return w.restoreShares(ctx)
	}
	if w.Rollback {
		return w.rollBack(ctx)
	}
	committed := w.cluster.Withdraw(ctx)
	if !committed {
		defer w.awaitOtherMasters(ctx)
		return errors.Join(w.handBack(ctx), w.cleanUp())
	}
	if err := w.complete(ctx); err != nil {
		return err
	}
	return cutover.ErrCommitted
}

// complete makes the migration last.
func (w *watchdog) complete(ctx context.Context) error {
	const byHand = "before the next boot, run: systemctl enable earshot; systemctl disable keepalived; systemctl mask keepalived"
	if err := w.host.agentCtl(ctx, "enable"); err != nil {
		return hint.Add(err, byHand)
	}
	if err := w.host.maskKeepalived(ctx); err != nil {
		return hint.Add(err, byHand)
	}
	w.say("enabled", "%s, and masked %s", units.Agent, keepalived.Unit)
	return hint.Add(w.cluster.Unpin(ctx, w.Serves, w.Preempted), "one node keeps all clients until you run `earshot move --unpin`")
}

func (w *watchdog) rollBack(ctx context.Context) error {
	hasKeepalived := len(w.Services) > 0
	if err := w.host.unmaskKeepalived(ctx); err != nil && hasKeepalived {
		return errors.Join(err, w.restoreShares(ctx))
	}
	if err := w.handBack(ctx); err != nil {
		return errors.Join(err, w.resume(ctx))
	}
	if !hasKeepalived {
		return w.cleanUp()
	}
	if err := w.host.enableKeepalived(ctx); err != nil {
		return err
	}
	w.say("enabled", "%s, and disabled %s", keepalived.Unit, units.Agent)
	return w.cleanUp()
}

// killAgent ends the agent without a word to its clients. The seal keeps the next one from starting.
func (w *watchdog) killAgent(ctx context.Context) {
	err := w.state.Seal()
	if err == nil { // without a data directory, no agent has run
		_ = w.host.agentCtl(ctx, "kill", "--signal=SIGKILL") // it fails if none runs
	}
}

// flush removes the rules and the addresses, as soon as the agent has let go of the kernel.
func (w *watchdog) flush(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, agentLimit)
	defer cancel()
	protocol.Await(ctx, 2*time.Millisecond, func() bool {
		_, err = w.host.Flush()
		return err == nil
	})
	return err
}

// resume puts the node back into its cluster after keepalived has failed.
func (w *watchdog) resume(ctx context.Context) error {
	if w.Stopped {
		_ = w.host.stopKeepalived(ctx) // it may not have started
		_ = w.host.maskKeepalived(ctx) // the agent matters more, and warns if keepalived runs
	}
	os.Remove(filepath.Join(w.DataDir, setup.LeftMark))
	if err := w.host.agentCtl(ctx, "enable", "--now", "--no-block"); err != nil {
		return err
	}
	w.say("started", "%s again", units.Agent)
	if !w.IsFirst {
		return nil
	}
	return w.restoreShares(ctx)
}

// restoreShares gives the clients back to all nodes, as soon as the agent has a leader.
func (w *watchdog) restoreShares(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, agentLimit)
	defer cancel()
	protocol.Await(ctx, 100*time.Millisecond, func() bool {
		err = w.cluster.RestoreShares(ctx, w.Before)
		return err == nil
	})
	return hint.Add(err, "`earshot status` says what is left to do")
}

// cleanUp leaves the machine so that `init --from` or `join --from` works again.
func (w *watchdog) cleanUp() error {
	err := w.state.Erase()
	os.Remove(filepath.Join(w.DataDir, setup.LeftMark))
	for _, path := range w.Made {
		os.Remove(path)
	}
	missing := os.Rename(w.Config, w.Config+".old")
	if missing == nil {
		w.say("kept", "the config as %s.old", w.Config)
	}
	return err
}
