package render

import (
	"slices"
	"time"

	"earshot/coordinator/event"
	"earshot/coordinator/event/timeline"
)

// The page shows so many rows of events, and so many more on request.
const (
	openEvents   = 8
	foldedEvents = 42
)

type eventRow struct{ Time, Text, Tone string }

// eventRows returns the latest events, newest first.
func eventRows(events []event.Event, now time.Time) (open, folded []eventRow) {
	var rows []eventRow
	for _, e := range slices.Backward(new(timeline.Timeline).Lines(events)) {
		if len(rows) == openEvents+foldedEvents {
			break
		}
		rows = append(rows, eventRow{e.Time.In(now.Location()).Format("Jan 02 15:04:05"), e.Describe(), toneOf(e.Type)})
	}
	n := min(len(rows), openEvents)
	return rows[:n], rows[n:]
}

func toneOf(t event.Type) string {
	switch t {
	case event.Fail, event.NoQuorum, event.NoLease, event.Sick:
		return "bad"
	case event.Warning, event.Survive, event.Repair:
		return "warn"
	case event.Back, event.Well, event.Cleared, event.Survived:
		return "good"
	}
	return ""
}
