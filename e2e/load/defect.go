package load

import (
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"sync/atomic"
)

// A Defect is a way in which a server fails while it listens. It applies to HTTP at /, to MySQL and to DNS.
type Defect int32

const (
	NoDefect Defect = iota
	// AnswersErrors: status 500, error 1129 or SERVFAIL.
	AnswersErrors
	// IgnoresLoopback serves clients, and gives a health check no answer.
	IgnoresLoopback
	// ApplicationHangs leaves requests for / unanswered, and serves the other pages. Only HTTP has it.
	ApplicationHangs
	// RefusesLoopback serves clients, and gives a health check status 403 or REFUSED. MySQL lacks it.
	RefusesLoopback
	// LateForLoopback serves clients, and lets a health check wait, as a slow start page does. Only HTTP has it.
	LateForLoopback
)

// SetDefect changes a server while it runs.
func (s *Server) SetDefect(d Defect) error { return json.NewEncoder(s.stop).Encode(d) }

// defects is the server's side of SetDefect.
type defects struct{ current atomic.Int32 }

// follow returns when the parent closes the pipe.
func (d *defects) follow(parent io.Reader) {
	var next Defect
	for orders := json.NewDecoder(parent); orders.Decode(&next) == nil; {
		d.current.Store(int32(next))
	}
}

func (d *defects) has(defect Defect) bool { return Defect(d.current.Load()) == defect }

// meets reports whether a defect that is only for health checks applies to a client.
func (d *defects) meets(defect Defect, client string) bool {
	from, _ := netip.ParseAddrPort(client) // an invalid address is no check's
	return d.has(defect) && from.Addr().IsLoopback() && from.Addr() != proxySource
}

// spoil gives a web server the defects.
func (d *defects) spoil(working http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/":
			working.ServeHTTP(w, r)
		case d.meets(IgnoresLoopback, r.RemoteAddr):
			panic(http.ErrAbortHandler) // closes the connection, as nginx's `return 444`
		case d.meets(RefusesLoopback, r.RemoteAddr):
			w.WriteHeader(http.StatusForbidden)
		case d.has(ApplicationHangs), d.meets(LateForLoopback, r.RemoteAddr):
			<-r.Context().Done()
		case d.has(AnswersErrors):
			w.WriteHeader(http.StatusInternalServerError)
		default:
			working.ServeHTTP(w, r)
		}
	})
}
