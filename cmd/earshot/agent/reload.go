package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator"
	"earshot/coordinator/api"
	"earshot/coordinator/readiness/health"
	"earshot/internal/sandbox"
	"earshot/internal/supervisor"
)

// configFile is the config file of a running agent.
type configFile struct {
	checks, fallbacks *health.Monitor
	last              config.Config // as it was read last
	own               netip.Addr    // for which health.ThisNode stands
	worked            func(config.Config)
	log               *slog.Logger
}

// Read reads the file again.
func (f *configFile) Read() (coordinator.Settings, error) {
	next, err := loadConfig(f.last.File)
	if err != nil {
		return coordinator.Settings{}, faultyFile{err}
	}
	f.last = next
	return settingsOf(next), nil
}

// faultyFile is the error of a config file that was read again.
type faultyFile struct{ error }

// Unwrap also has the hints of all faults, in the form in which an answer carries them to a command.
func (f faultyFile) Unwrap() []error {
	faults := []error{f.error}
	if all, ok := errors.AsType[*config.Error](f.error); ok {
		faults = all.Unwrap()
	}
	var hints []string
	for _, fault := range faults {
		next := hint.For(fault)
		if next != "" && !slices.Contains(hints, next) {
			hints = append(hints, next)
		}
	}
	return []error{f.error, &api.RemoteError{Message: f.Error(), Hint: strings.Join(hints, "\nhint: ")}}
}

// StartChecks replaces the health checks with the file's checks.
func (f *configFile) StartChecks() {
	if err := f.setChecks(); err != nil {
		f.log.Error("cannot start the new health checks: the previous ones stay active", "error", err)
	} else if f.worked != nil {
		f.worked(f.last)
	}
}

func (f *configFile) setChecks() error {
	cfg, _ := f.last.ByHand()
	err := supervisor.ErrPanic
	_ = supervisor.Do("health check", func() {
		err = errors.Join(f.checks.Set(f.here(cfg.Checks)), f.fallbacks.Set(f.here(cfg.FallbackChecks)))
	})
	return err
}

// here are health checks as this node runs them.
func (f *configFile) here(checks map[string][]health.Spec) map[string][]health.Spec {
	all := map[string][]health.Spec{}
	for service, specs := range checks {
		for _, s := range specs {
			all[service] = append(all[service], s.On(f.own))
		}
	}
	return all
}

// settingsOf has what can change while the agent runs.
func settingsOf(cfg config.Config) coordinator.Settings {
	cfg, initial := cfg.ByHand()
	settings := coordinator.Settings{
		Values: cfg.Values, Services: cfg.Services, Initial: initial, Own: cfg.Own, Hooks: cfg.Hooks,
		Damping: cfg.Damping, Weight: explained(cfg.Weight.Read), Prefer: cfg.Prefer, HTTPNames: cfg.HTTPNames,
	}
	if cfg.HTTP != "" {
		settings.HTTP = cfg.ResolveHTTP
	}
	return settings
}

// explained has a reader of the weight say if the sandbox keeps it from its file.
func explained(read func() (int, error)) func() (int, error) {
	if read == nil {
		return nil
	}
	return func() (int, error) {
		weight, err := read()
		if next := sandbox.Hint(err); next != "" {
			err = fmt.Errorf("%w; %s", err, next)
		}
		return weight, err
	}
}

// reloadOnSignal reads the config again at each SIGHUP and, with watch_config, at each
// change of the file.
func (n *node) reloadOnSignal(ctx context.Context) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	g, ctx := errgroup.WithContext(ctx)
	if n.cfg.WatchConfig {
		g.Go(func() error {
			if err := config.Watch(ctx, n.cfg.File, n.log, n.reload); err != nil {
				n.log.Error("cannot watch the config file: run `earshot reload` after a change", "error", err)
			}
			return nil
		})
	}
	g.Go(func() error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-hangup:
				n.reload()
			}
		}
	})
	return g.Wait()
}

// reload needs no result: the log and the status show errors.
func (n *node) reload() {
	_ = supervisor.Do("config reader", func() { _, _ = n.coordinator.Reload() })
}
