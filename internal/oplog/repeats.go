package oplog

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// The pause between two lines of one kind doubles from firstPause to longestPause.
	firstPause   = time.Minute
	longestPause = time.Hour
	// overAfter is how long a kind must stay away until it is news again.
	overAfter = 5 * time.Minute
	// maxKinds limits the kinds that are remembered, because some contain the address of a host that is no node.
	maxKinds = 256
)

// Repeats logs what may happen again and again: at once, and then ever more rarely while it lasts. The zero value is
// ready for use by several goroutines.
type Repeats struct {
	mu    sync.Mutex
	kinds map[string]repeated
}

type repeated struct {
	seen, logged time.Time
	pause        time.Duration
	leftOut      int // lines since the logged one
}

// Log writes a line if one of its kind is due. The line says how many were left out.
func (r *Repeats) Log(log *slog.Logger, level slog.Level, kind, message string, args ...any) {
	leftOut, due := r.note(kind, time.Now())
	if !due {
		return
	}
	if leftOut > 0 {
		args = append(args, "not_logged", leftOut)
	}
	log.Log(context.Background(), level, message, args...)
}

// Warn logs a warning whose kind is its message.
func (r *Repeats) Warn(log *slog.Logger, message string, args ...any) {
	r.Log(log, slog.LevelWarn, message, message, args...)
}

// Error logs an error whose kind is its message.
func (r *Repeats) Error(log *slog.Logger, message string, args ...any) {
	r.Log(log, slog.LevelError, message, message, args...)
}

func (r *Repeats) note(kind string, now time.Time) (leftOut int, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.kinds[kind]
	lasts := known && now.Sub(last.seen) < overAfter
	if lasts && now.Sub(last.logged) < last.pause {
		last.seen = now
		last.leftOut++
		r.kinds[kind] = last
		return 0, false
	}
	if lasts {
		r.kinds[kind] = repeated{seen: now, logged: now, pause: min(2*last.pause, longestPause)}
		return last.leftOut, true
	}
	if r.kinds == nil || len(r.kinds) >= maxKinds {
		r.kinds = map[string]repeated{}
	}
	r.kinds[kind] = repeated{seen: now, logged: now, pause: firstPause}
	return 0, true
}
