// Package agent runs this machine as a node: it joins the kernel, the replicated state and
// the coordinator, and stops them in order.
package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"earshot/cmd/earshot/config"
	"earshot/internal/oplog"
	"earshot/raftstore"
)

var (
	errRunning = errors.New("an agent is already running")
	errForced  = errors.New("stopped by a second signal, without a graceful shutdown")
	// errShutdown is what SIGPWR says, for an agent that cannot ask systemd.
	errShutdown = fmt.Errorf("the machine shuts down: %w", context.Canceled)
)

// Run runs the node until it fails or a signal stops it.
func Run(ctx context.Context, cfg config.Config, log *slog.Logger) error {
	prepareCrash()
	log = oplog.WithPlainErrors(log)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGPWR)
	defer signal.Stop(signals)
	words := LastWords{cfg.Socket}
	words.forget()
	return supervise(ctx, signals, log, func(ctx context.Context) error {
		job := newStartJob(log)
		waiting, stopWaiting := context.WithCancel(ctx)
		defer stopWaiting()
		go job.limit(waiting, machineBoots)
		return Removal{cfg.DataDir}.guard(func() error {
			return startsIn(cfg.DataDir).run(ctx, words, log, func(ready func()) error {
				return serve(ctx, cfg, words, log, job.answers, func() {
					ready()
					stopWaiting()
					job.end()
				})
			})
		})
	})
}

// serve opens the node and runs it. It closes opened in between, and calls ready when the node's rules are
// in the kernel.
func serve(ctx context.Context, cfg config.Config, words LastWords, log *slog.Logger, opened chan<- struct{}, ready func()) error {
	prepare := sync.OnceFunc(func() { prepareProcess(cfg.Lease, log) })
	ready = sync.OnceFunc(ready)
	for first := true; ; first = false {
		n, err := openPatiently(ctx, words, log, func() (*node, error) {
			return openOrLastGood(cfg, func(cfg config.Config) (*node, error) { return open(ctx, cfg, prepare, log) })
		})
		if err != nil {
			return err
		}
		if first {
			close(opened)
		}
		err = n.run(ctx, ready)
		n.close()
		if !errors.Is(err, raftstore.ErrRolledBack) {
			return err
		}
	}
}

func causeOf(s os.Signal) error {
	if s == syscall.SIGPWR {
		return errShutdown
	}
	return context.Canceled
}

// supervise ends the context of run at the first signal. It returns at the second one
// without waiting for run.
func supervise(ctx context.Context, signals <-chan os.Signal, log *slog.Logger, run func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	select {
	case err := <-done:
		return err
	case s := <-signals:
		log.Info("the agent is stopping", "signal", s.String())
		notifySystemd(log, notifyStopping)
		stop(causeOf(s))
	}
	select {
	case err := <-done:
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	case <-signals:
		return errForced
	}
}
