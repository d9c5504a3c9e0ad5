package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
)

// The config files of every release in the changelog load without a warning, and mean what releases.txt says.
func TestTheConfigOfEachReleaseOpensWhole(t *testing.T) {
	cmdtest.ClearEnv(t)
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	require.NoError(t, err)
	releases := regexp.MustCompile(`(?m)^## (\S+) \([0-9a-f]+\)$`).FindAllStringSubmatch(string(changelog), -1)
	require.NotEmpty(t, releases)
	var meanings strings.Builder
	for _, release := range releases {
		files, err := filepath.Glob("testdata/releases/" + release[1] + "/*.yaml")
		require.NoError(t, err)
		assert.NotEmpty(t, files, "release %s has no recorded config", release[1])
		for _, file := range files {
			t.Setenv("EARSHOT_NODE", map[bool]string{true: "host"}[filepath.Base(file) == "manual.yaml"]) // in place of the host name
			cfg, err := Load(file)
			require.NoError(t, err)
			assert.Empty(t, cfg.Warnings, file)
			fmt.Fprintf(&meanings, "%s: %s at %s, peers %v, form %v, key %s, lease %v\n", file, cfg.Node, cfg.Listen, cfg.Peers, cfg.Form, cfg.KeyFile, cfg.Lease)
			for _, d := range cfg.Services {
				lines := append(Lines(d, cfg.Checks[d.Name], cfg.FallbackChecks[d.Name]), "quorum_loss given: "+d.QuorumLoss)
				fmt.Fprintf(&meanings, "  %s, initial %v: %s\n", d.Name, cfg.Initial[d.Name], strings.Join(lines, "; "))
			}
		}
	}
	cmdtest.Golden(t, "releases.txt", meanings.String())
}
