package transport

import (
	"log/slog"

	"earshot/internal/oplog"
)

// LogLimit logs events that may happen very often: each kind at once, and then ever more rarely while it lasts.
type LogLimit struct {
	log     *slog.Logger
	repeats oplog.Repeats
}

// NewLogLimit returns a limit for lines that go to log.
func NewLogLimit(log *slog.Logger) *LogLimit { return &LogLimit{log: log} }

// Log writes a line, unless there was one of the same kind a moment ago.
func (l *LogLimit) Log(level slog.Level, kind, message string, args ...any) {
	l.repeats.Log(l.log, level, kind, message, args...)
}
