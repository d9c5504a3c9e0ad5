package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// unitLines are the settings of the systemd unit.
func unitLines(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile("../../docs/earshot.service")
	require.NoError(t, err)
	return strings.Split(string(text), "\n")
}

func TestUnitSuitsTheAgentAndItsPrograms(t *testing.T) {
	lines := unitLines(t)
	for line, why := range map[string]string{
		"Restart=always":             "a crash must not end the agent for good",
		"RestartPreventExitStatus=2": "a wrong configuration does not get better by itself",
		"StateDirectoryMode=0700":    "other users must not read the cluster's state",
	} {
		if !slices.Contains(lines, line) {
			t.Errorf("%s is missing: %s", line, why)
		}
	}
	for key, why := range map[string]string{
		"MemoryDenyWriteExecute=": "checks in node or java could not start",
		"RestartSteps=":           "systemd counts all restarts since the last start by hand, so an old agent would return late from a crash",
	} {
		if slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, key) }) {
			t.Errorf("%s is there: %s", key, why)
		}
	}
}

func TestSystemdAcceptsTheUnit(t *testing.T) {
	analyze := testenv.Tool(t, "systemd-analyze")
	// The program itself need not be installed here.
	unit := strings.ReplaceAll(strings.Join(unitLines(t), "\n"), "/usr/local/bin/earshot", "/bin/true")
	file := filepath.Join(t.TempDir(), "earshot.service")
	require.NoError(t, os.WriteFile(file, []byte(unit), 0o600))
	if out, err := exec.Command(analyze, "verify", file).CombinedOutput(); err != nil || strings.Contains(string(out), "earshot.service") {
		t.Errorf("%v\n%s", err, out)
	}
}
