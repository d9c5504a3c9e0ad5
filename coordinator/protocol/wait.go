package protocol

import (
	"context"
	"time"
)

// Pause waits for the given time. It reports false if ctx ends first.
func Pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Await waits until something is done, and looks once in each interval. It reports whether it was
// done before ctx ended.
func Await(ctx context.Context, interval time.Duration, done func() bool) bool {
	for !done() {
		if !Pause(ctx, interval) {
			return false
		}
	}
	return true
}

// Signal wakes the reader of the channel. It never waits.
func Signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
