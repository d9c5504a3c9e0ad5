package supervisor

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAPartStartsAgainAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		Start(slog.New(slog.NewTextHandler(&log, nil)))
		defer Start(nil)
		began, runs := time.Now(), []context.Context{}
		err := Keep(t.Context(), "watcher", func(ctx context.Context) error {
			if runs = append(runs, ctx); len(runs) < 4 {
				panic("a bug")
			}
			assert.Error(t, runs[0].Err(), "the goroutines of the first run go on")
			return io.EOF
		})
		if !errors.Is(err, io.EOF) || time.Since(began) != 3*restartPause || !slices.Equal(Crashed(), []string{"watcher"}) {
			t.Errorf("%v after %v, crashed: %v", err, time.Since(began), Crashed())
		}
		assert.Equal(t, 1, strings.Count(log.String(), "a bug"), "stack traces in:\n%s", &log)
		assert.Contains(t, log.String(), "supervisor_test.go")
		time.Sleep(warnFor)
		assert.Empty(t, Crashed(), "the warning stays")
	})
}

func TestOutsideTheAgentAPanicIsNotHidden(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	_ = Do("check", func() { panic("a bug") })
}
