// Package supervisor keeps a bug in a side part from ending the agent. All nodes get the same state and the same
// frames, so they would end together.
//
// Parts on which invariant I1 rests do not use it: Raft, the lease, the map, the claim. Before Start, as in commands
// and tests, a panic takes its course.
package supervisor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	restartPause = time.Second
	logEvery     = time.Minute // for each part: one that panics at each frame must not fill the journal
	warnFor      = time.Hour
)

// ErrPanic is the error of a part that has panicked. It has no details, because these may quote a secret.
var ErrPanic = errors.New("internal error: the agent's log has the stack trace")

// process is the one supervisor. Readers of frames and other small parts have no other way to the log.
var process struct {
	log atomic.Pointer[slog.Logger]

	mu    sync.Mutex
	parts map[string]crash
}

type crash struct {
	count        int
	last, logged time.Time
}

// Start has panics logged and survived. With nil they end the process again.
func Start(log *slog.Logger) {
	process.mu.Lock()
	defer process.mu.Unlock()
	process.parts = map[string]crash{}
	process.log.Store(log)
}

// Do runs one piece of a part's work. It returns ErrPanic if that panics.
func Do(part string, work func()) (err error) {
	if log := process.log.Load(); log != nil {
		defer func() {
			if cause := recover(); cause != nil {
				note(log, part, cause)
				err = ErrPanic
			}
		}()
	}
	injectPanic(part)
	work()
	return nil
}

// Keep runs a part until it returns, and starts it again after a panic.
func Keep(ctx context.Context, part string, run func(context.Context) error) (err error) {
	for Do(part, func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer injectLater(ctx, cancel, part)()
		err = run(ctx)
	}) != nil {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(restartPause):
		}
	}
	return err
}

// Loop is Keep for a part without an error.
func Loop(ctx context.Context, part string, run func(context.Context)) {
	_ = Keep(ctx, part, func(ctx context.Context) error {
		run(ctx)
		return nil
	})
}

func note(log *slog.Logger, part string, cause any) {
	process.mu.Lock()
	defer process.mu.Unlock()
	c := process.parts[part]
	c.count, c.last = c.count+1, time.Now()
	if c.last.Sub(c.logged) >= logEvery {
		c.logged = c.last
		log.Error("a part of the agent has crashed, and starts again", "part", part, "panic", fmt.Sprint(cause), "times", c.count, "stack", string(debug.Stack()))
	}
	process.parts[part] = c
}

// Crashed names the parts that have panicked in the last hour.
func Crashed() []string {
	process.mu.Lock()
	defer process.mu.Unlock()
	maps.DeleteFunc(process.parts, func(_ string, c crash) bool { return time.Since(c.last) > warnFor })
	return slices.Sorted(maps.Keys(process.parts))
}
