package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"earshot/coordinator/event"
)

// NoteHeader is the header of an answer that says why events may be missing from a history.
const NoteHeader = "Earshot-Note"

// HistoryRequest asks for the events that an agent has recorded.
type HistoryRequest struct {
	Since time.Time
	// Follow: new events follow the recorded ones, without a gap.
	Follow bool
}

// History calls f with each recorded event, oldest first. Before that it calls note, if that is not nil,
// with each reason for which events may be missing. With Follow it goes on as Events does.
func (c *Client) History(ctx context.Context, r HistoryRequest, note func(string), f func(event.Event) error) error {
	q := url.Values{"since": {r.Since.UTC().Format(time.RFC3339Nano)}}
	if r.Follow {
		q.Set("follow", "true")
	}
	return c.stream(ctx, "/v1/history?"+q.Encode(), r.Follow, func(h http.Header) {
		for _, text := range h.Values(NoteHeader) {
			if note != nil {
				note(text)
			}
		}
	}, f)
}
