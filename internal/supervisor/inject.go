package supervisor

import (
	"context"
	"os"
	"sync/atomic"
	"time"
)

// panicFile is set by the linker for the end-to-end tests, and empty in every other build. The part that this file
// names panics. An empty file stands for all but CommandTrial.
var panicFile string

// CommandTrial is the part that a command meets before it is proposed.
const CommandTrial = "trial of a command"

func injected(part string) bool {
	if panicFile == "" {
		return false
	}
	named, err := os.ReadFile(panicFile)
	return err == nil && (string(named) == part || len(named) == 0 && part != CommandTrial)
}

func injectPanic(part string) {
	if injected(part) {
		panic("injected by a test")
	}
}

// injectLater ends a running part when the file appears. Its result panics then.
func injectLater(ctx context.Context, end func(), part string) (afterEnd func()) {
	if panicFile == "" {
		return func() {}
	}
	var hit atomic.Bool
	go func() {
		for ctx.Err() == nil && !injected(part) {
			<-time.After(restartPause / 4)
		}
		hit.Store(ctx.Err() == nil)
		end()
	}()
	return func() {
		if hit.Load() {
			panic("injected by a test into " + part)
		}
	}
}
