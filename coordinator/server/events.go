package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
)

// loadTimeout is how long a request for the history waits for the file to be read.
const loadTimeout = 5 * time.Second

// streamHistory writes the recorded events as lines of JSON, and on request the new ones after them.
func (s *Server) streamHistory(w http.ResponseWriter, r *http.Request) {
	since, err := time.Parse(time.RFC3339, r.URL.Query().Get("since"))
	if err != nil {
		api.WriteError(w, &api.RemoteError{Message: fmt.Sprintf("since: %.40q is not a time in RFC 3339 format", r.URL.Query().Get("since")), Misuse: true})
		return
	}
	var listener *event.Listener
	if r.URL.Query().Get("follow") == "true" { // before the history is read, so that no event is in neither
		listener, err = s.Events.Listen()
		if err != nil {
			api.WriteError(w, err)
			return
		}
		defer listener.Close()
	}
	ctx, cancel := context.WithTimeout(r.Context(), loadTimeout)
	defer cancel()
	past := s.History.Since(ctx, since)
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
			e.By = s.Node // an event of the type Missed has none
			if e.Seq > past.LastSeq && enc.Encode(e) != nil {
				return
			}
		}
	}
}

// streamEvents writes each event as a line of JSON until the client is gone.
func (s *Server) streamEvents(w http.ResponseWriter, r *http.Request) {
	listener, err := s.Events.Listen()
	if err != nil {
		api.WriteError(w, err)
		return
	}
	defer listener.Close()
	w.Header().Set("Content-Type", "application/x-ndjson")
	out := http.NewResponseController(w)
	enc := json.NewEncoder(w)
	for {
		if out.Flush() != nil { // at once, because the client waits for the headers
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-listener.Wake():
		}
		for _, e := range listener.Take() {
			if e.By == "" { // it says that events were missed
				e.By = s.Node
			}
			if enc.Encode(e) != nil {
				return
			}
		}
	}
}
