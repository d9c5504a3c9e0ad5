package agent

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// One crash costs no time. An agent that crashes at each start tries less and less often.
func TestStartsThatCrashSlowDown(t *testing.T) {
	t.Setenv(envNotify, "/run/notify")
	s, words := startsIn(t.TempDir()), LastWords{t.TempDir() + "/sock"}
	synctest.Test(t, func(t *testing.T) {
		start := func() time.Duration {
			begun := time.Now()
			s.begin(t.Context(), words, slog.New(slog.DiscardHandler))
			return time.Since(begun) / time.Second
		}
		var pauses []time.Duration
		for range 10 {
			pauses = append(pauses, start())
		}
		assert.Equal(t, []time.Duration{0, 0, 1, 2, 4, 8, 16, 32, 60, 60}, pauses, "pauses in seconds")
		s.end()
		for range 2 {
			assert.Zero(t, start(), "an agent that was ready pauses after its first crash")
		}
	})
	t.Setenv(envNotify, "")
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		if s.begin(t.Context(), words, slog.New(slog.DiscardHandler)); time.Since(begun) > 0 {
			t.Error("an agent that is started by hand pauses")
		}
	})
}

// An error counts as a crash does, also after the agent was ready, unless it has run for a while.
func TestStartBacksOffAfterEveryEarlyExit(t *testing.T) {
	t.Setenv(envNotify, "/run/notify")
	dir := t.TempDir()
	words, log := LastWords{dir + "/sock"}, slog.New(slog.DiscardHandler)
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("write log: input/output error")
		var pauses []time.Duration
		for _, run := range []struct {
			lasts time.Duration
			err   error
		}{{0, broken}, {time.Second, broken}, {0, broken}, {2 * steadyRun, broken}, {0, broken}, {0, broken}, {0, nil}, {0, broken}} {
			begun := time.Now()
			err := startsIn(dir).run(t.Context(), words, log, func(ready func()) error {
				pauses = append(pauses, time.Since(begun)/time.Second)
				ready()
				time.Sleep(run.lasts)
				return run.err
			})
			assert.ErrorIs(t, err, run.err)
		}
		assert.Equal(t, []time.Duration{0, 0, 1, 2, 0, 0, 1, 0}, pauses, "pauses in seconds")
		begun := time.Now()
		_ = startsIn(dir+"/missing").run(t.Context(), words, log, func(func()) error { return broken })
		assert.NotZero(t, time.Since(begun), "no pause where the count cannot be written")
	})
}
