// Package web serves a node's status page and its metrics. It only reads, and it must never cost
// the node its lease: connections, times and sizes have limits, and what is expensive is made once
// for all who ask within a second.
package web

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/netutil"

	"earshot/coordinator/protocol"
)

const (
	maxConnections = 64
	// maxIdle of them may be without a request. The oldest one makes room, once it has had idleGrace.
	maxIdle, idleGrace = 32, 500 * time.Millisecond

	maxHeader     = 4 << 10 // package http adds as much
	headerTimeout = 5 * time.Second
	answerTimeout = 10 * time.Second
	// listenRetry is the time between two tries to listen at an address that is taken, or not there
	// yet.
	listenRetry = time.Second
)

// Address returns where to listen, as "host:port". The host may be an interface's first address,
// which can change.
type Address func() (string, error)

// Server serves pages at an address that may change while it runs.
type Server struct {
	log     *slog.Logger
	address atomic.Pointer[Address]
	moved   chan struct{}
	trouble protocol.Trouble // why it does not listen
}

// NewServer returns a server for an address. With nil it does not listen.
func NewServer(address Address, log *slog.Logger) *Server {
	s := &Server{log: log, moved: make(chan struct{}, 1)}
	s.address.Store(&address)
	return s
}

// Follow has the server listen at another address from now on, or nowhere.
func (s *Server) Follow(address Address) {
	s.address.Store(&address)
	protocol.Signal(s.moved)
}

// Problems says why the pages cannot be served.
func (s *Server) Problems() []string {
	if err := s.trouble.Err(); err != nil {
		return []string{fmt.Sprintf("no status page and no metrics: %v", err)}
	}
	return nil
}

// Run serves the pages until ctx ends. Where it cannot listen, it tries again and again: the agent
// does not end for it.
func (s *Server) Run(ctx context.Context, pages http.Handler) error {
	var now serving
	defer func() { now.stop() }()
	for {
		var err error
		now, err = s.follow(now, pages)
		if s.trouble.Note(err) && err != nil {
			s.log.Warn("cannot serve the status page and metrics: retrying", "error", err)
		}
		var retry <-chan time.Time
		if err != nil {
			retry = time.After(listenRetry)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.moved:
		case <-retry:
		case <-now.ended:
			now = serving{}
		}
	}
}

// serving is a server that listens; the zero value is none.
type serving struct {
	address string
	server  *http.Server
	ended   chan struct{} // closed when the server has ended
}

func (s serving) stop() {
	if s.server != nil {
		_ = s.server.Close() // its connections are readers, who ask again
		<-s.ended
	}
}

// follow moves the server to where it is to be.
func (s *Server) follow(now serving, pages http.Handler) (serving, error) {
	var address string
	if resolve := *s.address.Load(); resolve != nil {
		var err error
		address, err = resolve()
		if err != nil {
			return now, err
		}
	}
	if address == now.address {
		return now, nil
	}
	now.stop()
	if address == "" {
		return serving{}, nil
	}
	return s.listen(address, pages)
}

func (s *Server) listen(address string, pages http.Handler) (serving, error) {
	listener, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return serving{}, fmt.Errorf("another program has port %s: `ss -ltnp` names it", address)
	}
	if err != nil {
		return serving{}, err
	}
	server := &http.Server{
		Addr:    listener.Addr().String(),
		Handler: pages, ConnState: NewIdleConns(maxIdle, idleGrace).Note,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: headerTimeout, WriteTimeout: answerTimeout,
		MaxHeaderBytes: maxHeader, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	// Browsers keep connections open. A hundred tabs would leave no connection for other clients.
	server.SetKeepAlivesEnabled(false)
	s.log.Info("serving the status page and metrics", "url", "http://"+listener.Addr().String()+"/")
	now := serving{address: address, server: server, ended: make(chan struct{})}
	go func() {
		defer close(now.ended)
		if err := server.Serve(netutil.LimitListener(listener, maxConnections)); !errors.Is(err, http.ErrServerClosed) {
			s.log.Warn("the server of the status page and metrics has failed", "error", err)
		}
	}()
	return now, nil
}
