package config

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/api"
	"earshot/coordinator/readiness/health"
)

// A change of a key takes effect as the documentation says.
func TestEveryLiveKeyIsLive(t *testing.T) {
	cmdtest.ClearEnv(t)
	cfg, err := Load(cmdtest.WriteConfig(t, strings.Replace(cmdtest.SmallConfig, "web:", "my.web:", 1)))
	require.NoError(t, err)
	for key, want := range map[string]api.Effect{
		"lease": 0, "services.my.web.interface": api.AfterReload, "services.my.web.drain": api.AfterApply,
	} {
		assert.Equal(t, want, cfg.Values[key].Effect, "%s: effect", key)
	}
	page, err := os.ReadFile("../../../docs/config.md")
	require.NoError(t, err)
	_, reload, _ := strings.Cut(string(page), "\n## Reload\n")
	reload, _, _ = strings.Cut(reload, "\n## ")
	told := func(name string, effect api.Effect) {
		if live := effect == api.AfterReload; live != strings.Contains(reload, "`"+name+"`") {
			t.Errorf("docs/config.md, Reload: %s takes effect at once: %v", name, live)
		}
	}
	for _, k := range nodeKeys() {
		told(k.name, k.effect)
	}
	for _, k := range serviceKeys() {
		told(k.name, k.effect)
	}
}

// docs/config.md has every key with its default.
func TestConfigPageHasEveryKey(t *testing.T) {
	page, err := os.ReadFile("../../../docs/config.md")
	require.NoError(t, err)
	has := func(name, fallback string) {
		t.Helper()
		for line := range strings.Lines(string(page)) {
			columns := strings.Split(line, "|")
			if len(columns) > 3 && strings.Contains(columns[1], "`"+name+"`") && (fallback == "" || strings.Contains(columns[2], "`"+fallback+"`")) {
				return
			}
		}
		t.Errorf("docs/config.md has no row of `%s` with the default %q", name, fallback)
	}
	for _, k := range nodeKeys() {
		if k.kind != services {
			has(k.name, k.fallback)
		}
	}
	for _, k := range serviceKeys() {
		has(k.name, k.fallback)
	}
	for _, k := range checkKeys() {
		if !slices.Contains(health.Kinds(), health.Kind(k.name)) {
			has(k.name, k.fallback)
		}
	}
}
