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

// Watchdog is the main function of a watchdog.
func Watchdog(ctx context.Context, updates io.Reader, stdout, stderr io.Writer) int {
	// logind ends all processes of a session, and the terminal may be gone.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGPIPE)
	_ = syscall.Setpriority(syscall.PRIO_PGRP, 0, -20) // clients wait for it, but it works without
	return cutover.Serve(updates, stderr, func(changes cutover.Changes) error {
		w := &watchdog{Changes: changes, cluster: cutover.Cluster{Agent: api.NewClient(changes.Socket), Node: changes.Node}, state: agent.Removal{DataDir: changes.DataDir}}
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
	cluster cutover.Cluster
	state   agent.Removal
	kernel  agent.HostKernel
	report  bytes.Buffer
}

func (w *watchdog) say(what, format string, args ...any) {
	fmt.Fprintf(&w.report, "%-10s %s\n", what, fmt.Sprintf(format, args...))
}

func (w *watchdog) run(ctx context.Context) error {
	if w.Committed {
		return w.complete(ctx)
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
	_, err := units.Ctl(ctx, "enable", units.Agent)
	if err == nil {
		err = keepalived.Disable(ctx)
	}
	if err != nil {
		return hint.Add(err, "before the next boot, run: systemctl enable earshot; systemctl disable keepalived")
	}
	w.say("enabled", "%s, and disabled %s", units.Agent, keepalived.Unit)
	return hint.Add(w.cluster.Unpin(ctx), "one node keeps all clients until you run `earshot move --unpin`")
}

func (w *watchdog) rollBack(ctx context.Context) error {
	err := w.handBack(ctx)
	if err != nil {
		return errors.Join(err, w.resume(ctx))
	}
	if len(w.Services) == 0 { // this machine has no keepalived
		return w.cleanUp()
	}
	err = keepalived.Enable(ctx)
	if err != nil {
		return err
	}
	w.say("enabled", "%s, and disabled %s", keepalived.Unit, units.Agent)
	return w.cleanUp()
}

// killAgent ends the agent without a word to its clients. The seal keeps the next one from starting.
func (w *watchdog) killAgent(ctx context.Context) {
	err := w.state.Seal()
	if err == nil { // without a data directory, no agent has run
		_, _ = units.Ctl(ctx, "kill", "--signal=SIGKILL", units.Agent) // it fails if none runs
	}
}

// flush removes the rules and the addresses, as soon as the agent has let go of the kernel.
func (w *watchdog) flush(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, agentLimit)
	defer cancel()
	protocol.Await(ctx, 2*time.Millisecond, func() bool {
		_, err = w.kernel.Flush()
		return err == nil
	})
	return err
}

// resume puts the node back into its cluster after keepalived has failed.
func (w *watchdog) resume(ctx context.Context) error {
	if w.Stopped {
		_ = keepalived.Stop(ctx) // it may not have started
	}
	os.Remove(filepath.Join(w.DataDir, setup.LeftMark))
	_, err := units.Ctl(ctx, "enable", "--now", "--no-block", units.Agent)
	if err != nil {
		return err
	}
	w.say("started", "%s again", units.Agent)
	if w.Before == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, agentLimit)
	defer cancel()
	protocol.Await(ctx, 100*time.Millisecond, func() bool {
		err = w.cluster.RestoreShares(ctx, w.Before)
		return err == nil
	})
	return err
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
