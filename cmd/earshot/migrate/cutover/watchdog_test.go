package cutover

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
	"earshot/internal/devtools/testenv"
)

// TestMain is the watchdog, too. The name of its node says how it ends.
func TestMain(m *testing.M) {
	if !IsWatchdog(os.Args) {
		os.Exit(m.Run())
	}
	os.Exit(Serve(os.Stdin, os.Stderr, func(c Changes) error {
		fmt.Printf("stopped=%t", c.Stopped)
		return map[string]error{"late": ErrCommitted, "failing": hint.Add(errors.New("no keepalived"), "install it")}[c.Node]
	}))
}

func TestWatchdogActsOnTheLastChanges(t *testing.T) {
	for node, want := range map[string]struct{ err, hint string }{
		"n1":      {},
		"late":    {err: ErrCommitted.Error()},
		"failing": {err: "no keepalived", hint: "install it"},
	} {
		var out strings.Builder
		w, err := StartWatchdog(Changes{Node: node}, &out)
		require.NoError(t, err)
		w.Stopped = true
		assert.NoError(t, w.Update())
		err = w.Release()
		testenv.ContainsOrEmpty(t, err, want.err)
		assert.Equal(t, want.hint, hint.Of(err), node)
		assert.Equal(t, "stopped=true", out.String(), node)
		assert.ErrorContains(t, w.Update(), "has ended")
	}
}

func TestReleaseGoesByTheExitStatus(t *testing.T) {
	for script, want := range map[string]string{"kill -KILL $$": "killed", "echo a remark >&2": ""} {
		w := &Watchdog{process: exec.Command("sh", "-c", script)}
		w.process.Stderr = &w.failure
		w.updates, _ = w.process.StdinPipe() // Start fails without it
		assert.NoError(t, w.process.Start())
		testenv.ContainsOrEmpty(t, w.Release(), want)
	}
}

func TestWatchdogActsWithoutAnUpdate(t *testing.T) {
	var out strings.Builder
	w, err := StartWatchdog(Changes{Stopped: true}, &out)
	require.NoError(t, err)
	assert.NoError(t, w.Release())
	assert.Equal(t, "stopped=true", out.String())
}

func TestServeReportsByItsExitStatus(t *testing.T) {
	for _, c := range []struct {
		err    error
		status int
		stderr string
	}{
		{err: ErrCommitted, status: exitCommitted},
		{err: hint.Add(errors.New("no keepalived"), "install it"), status: 1, stderr: "no keepalived\nhint: install it\n"},
	} {
		var stderr strings.Builder
		if status := Serve(strings.NewReader("{}"), &stderr, func(Changes) error { return c.err }); status != c.status || stderr.String() != c.stderr {
			t.Errorf("%v: exit status %d, and %q", c.err, status, &stderr)
		}
	}
}

func TestServeIgnoresAnUpdateThatWasCutShort(t *testing.T) {
	for input, want := range map[string]string{``: "", `{"Node":"n1"}` + "\n" + `{"Node":"n2`: "n1"} {
		got := ""
		status := Serve(strings.NewReader(input), io.Discard, func(c Changes) error {
			got = c.Node
			return nil
		})
		if got != want || status != 0 {
			t.Errorf("%q: it acts for %q, and exits with %d", input, got, status)
		}
	}
}

func TestIsWatchdogTakesNoCommandForOne(t *testing.T) {
	assert.True(t, IsWatchdog([]string{watchdogName}), "the watchdog runs as a command")
	assert.False(t, IsWatchdog([]string{"earshot"}), "the program")
	assert.False(t, IsWatchdog([]string{watchdogName, "status"}), "a command")
}
