package coordinator

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/web"
)

// historyFile is the name of the event history in the data directory.
const historyFile = "events.jsonl"

// loadTimeout is how long a request for the history waits for the file to be read.
const loadTimeout = 5 * time.Second

// newHistory returns a history that begins with the start of this agent.
func newHistory(cfg Config, log *slog.Logger) *event.History {
	path := ""
	if cfg.DataDir != "" {
		path = filepath.Join(cfg.DataDir, historyFile)
	}
	h := event.NewHistory(path, log)
	h.Add(event.Event{Time: time.Now(), Type: event.Start, By: cfg.Node, Node: cfg.Node, Reason: "version " + cfg.Version})
	return h
}

// pageEvents is how many events the page gets. It sums up those that concern many services.
const pageEvents = 1000

// History has the latest events, and the traffic of the last minutes.
func (s *site) History() web.History {
	return web.History{Events: s.history.Latest(pageEvents), Charts: s.traffic.Charts()}
}

// streamHistory writes the recorded events as lines of JSON, and on request the new ones after them.
func (s *server) streamHistory(w http.ResponseWriter, r *http.Request) {
	since, err := time.Parse(time.RFC3339, r.URL.Query().Get("since"))
	if err != nil {
		api.WriteError(w, &api.RemoteError{Message: fmt.Sprintf("since: %.40q is not a time in RFC 3339 format", r.URL.Query().Get("since")), Misuse: true})
		return
	}
	var listener *event.Listener
	if r.URL.Query().Get("follow") == "true" { // before the history is read, so that no event is in neither
		if listener, err = s.events.Listen(); err != nil {
			api.WriteError(w, err)
			return
		}
		defer listener.Close()
	}
	ctx, cancel := context.WithTimeout(r.Context(), loadTimeout)
	defer cancel()
	past := s.history.Since(ctx, since)
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header()[api.NoteHeader] = past.Notes
	enc := json.NewEncoder(w)
	for _, e := range past.Events {
		if enc.Encode(e) != nil {
			return
		}
	}
	for listener != nil && http.NewResponseController(w).Flush() == nil {
		select {
		case <-r.Context().Done():
			return
		case <-listener.Wake():
		}
		for _, e := range listener.Take() {
			e.By = s.cfg.Node // an event of the type Missed has none
			if e.Seq > past.LastSeq && enc.Encode(e) != nil {
				return
			}
		}
	}
}
