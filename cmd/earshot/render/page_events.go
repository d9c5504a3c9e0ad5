package render

import (
	"slices"
	"time"

	"earshot/coordinator/event"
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
	for _, e := range slices.Backward(mergeMoves(events)) {
		if len(rows) == openEvents+foldedEvents {
			break
		}
		rows = append(rows, eventRow{e.Time.In(now.Location()).Format("Jan 02 15:04:05"), e.Describe(), toneOf(e.Type)})
	}
	n := min(len(rows), openEvents)
	return rows[:n], rows[n:]
}

// mergeMoves makes one event of what happened to a node's buckets of several services at the same moment.
// Otherwise these would push their cause off the page. The numbers of the buckets are left out.
func mergeMoves(events []event.Event) []event.Event {
	type move struct {
		kind         event.Type
		node, reason string
		at           int64
	}
	type place struct{ index, services int }
	var merged []event.Event
	places := map[move]place{}
	for _, e := range events {
		e.Buckets = ""
		m := move{e.Type, e.Node, e.Reason, e.Time.UnixNano()}
		if p, found := places[m]; found {
			merged[p.index].Count += e.Count
			merged[p.index].Service = Plural(p.services+1, "service")
			places[m] = place{p.index, p.services + 1}
			continue
		}
		if e.Count > 0 {
			places[m] = place{len(merged), 1}
		}
		merged = append(merged, e)
	}
	return merged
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
