package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/config"
)

// The kernel accepts connections for an agent that is stopped, and nobody reads them.
func TestNoCommandHangsBesideAStoppedAgent(t *testing.T) {
	dir := t.TempDir()
	socket, file := filepath.Join(dir, "s"), filepath.Join(dir, "earshot.yaml")
	stopped, err := net.Listen("unix", socket)
	require.NoError(t, err)
	defer stopped.Close()
	t.Setenv(config.EnvSocket, socket)
	t.Setenv(config.EnvFile, file)
	text := "node: n1\nlisten: 127.0.0.1\npeers: [127.0.0.1]\nrole: witness\ndata_dir: " + dir + "\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	const failure = "earshot: the agent does not answer within 8s\nhint: "
	var running sync.WaitGroup
	for _, line := range []string{
		"status", "status --json", "out", "in", "which 192.0.2.7", "events", "reload", "invite", "service list", "key show", "key save",
		"check", "leave", "init 192.0.2.20 --dry-run", "join 192.0.2.11 CODE --dry-run", "status --nagios",
	} {
		var stdout, stderr strings.Builder
		a := app{stdout: &stdout, stderr: &stderr, kernel: fakeKernel("empty"), checkBoot: scriptBoot}
		running.Go(func() {
			code := a.run(t.Context(), strings.Fields(line))
			isRight := code == exitFailed && strings.HasPrefix(stderr.String(), failure)
			if line == "status --nagios" {
				isRight = code == 2 && stdout.String() == "EARSHOT CRITICAL - the agent does not answer within 8s\n" && stderr.Len() == 0
			}
			if !isRight {
				t.Errorf("%s: exit status %d\n%s%s", line, code, &stdout, &stderr)
			}
		})
	}
	running.Wait()
}
