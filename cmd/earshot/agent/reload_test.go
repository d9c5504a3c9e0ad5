package agent

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/config"
	"earshot/coordinator/readiness/health"
	"earshot/internal/subprocess"
)

// Checks change while they run.
func TestCheckerFollowsTheConfig(t *testing.T) {
	cmdtest.ClearEnv(t)
	there := filepath.Join(t.TempDir(), "there")
	require.NoError(t, os.WriteFile(there, nil, 0o600))
	read := func(check string) config.Config {
		t.Helper()
		cfg, err := config.Load(cmdtest.WriteConfig(t, strings.Replace(cmdtest.SmallConfig, "eth1}", "eth1"+check+"}", 1)))
		require.NoError(t, err)
		return cfg
	}
	with := func(file string) config.Config { return read(", check: {file: " + file + ", interval: 50ms}") }
	first := with(there)
	checks := health.NewMonitor(&subprocess.Runner{}, slog.New(slog.DiscardHandler))
	follow := func(cfg config.Config) {
		t.Helper()
		require.NoError(t, checks.Set(cfg.Checks))
	}
	follow(first)
	changed := make(chan struct{}, 100)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- checks.Run(ctx, func() { changed <- struct{}{} }) }()
	becomes := func(want health.State, known bool) {
		t.Helper()
		for {
			v, has := checks.Verdicts()["web"]
			if v.State == want && has == known {
				return
			}
			select {
			case <-changed:
			case <-time.After(30 * time.Second):
				t.Fatalf("the verdict stays %v, %v", v, has)
			}
		}
	}
	becomes(health.Passing, true)
	missing := with(there + "-not")
	assert.NotEqual(t, first.Values["services.web.check"], missing.Values["services.web.check"], "the value of another check")
	follow(missing)
	becomes(health.Failing, true)
	follow(read(""))
	becomes(health.Unknown, false)
	cancel()
	assert.NoError(t, <-ended)
}
