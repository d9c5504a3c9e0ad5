package status

import (
	"context"
	"log/slog"
	"time"

	"earshot/coordinator/event"
)

// log writes the lines of `earshot events`, so that any node's log tells the cluster's night. The debug level has each
// step of a move.
func (o *Observer) log(now time.Time, events []event.Event) {
	for i, e := range events {
		events[i].Time = now
		if e.Buckets != "" {
			o.Log.Debug("step of a move", "step", e.Type, "node", e.Node, "service", e.Service, "buckets", e.Buckets)
		}
	}
	for _, e := range o.timeline.Lines(events) {
		o.Log.Log(context.Background(), levelOf(e), e.Describe(), attributes(e)...)
	}
}

// levelOf is how important an event is in the log.
func levelOf(e event.Event) slog.Level {
	switch e.Type {
	case event.Lease, event.NoLease, event.Repair, event.Reload: // the part that does it logs more
		return slog.LevelDebug
	case event.Fail, event.NoQuorum, event.Survive, event.Warning:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// attributes are the parts of an event by which programs select lines.
func attributes(e event.Event) []any {
	all := []any{"event", e.Type}
	for _, part := range [][2]string{{"node", e.Node}, {"service", e.Service}, {"code", e.Code}} {
		if part[1] != "" {
			all = append(all, part[0], part[1])
		}
	}
	return all
}
