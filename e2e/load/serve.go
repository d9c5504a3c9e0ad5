package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/e2e/lab"
)

// nodeHeader carries the name of the node that answers.
const nodeHeader = "X-Earshot-Node"

// Service is the task of a server.
type Service struct {
	Name string   // the name that it answers with
	HTTP []string // addresses to listen at, ":80"
	UDP  []string // addresses for datagrams, ":7000"
	// MySQL and DNS are addresses for servers that pass the health checks of these protocols. DNS is over UDP.
	MySQL, DNS []string
	Proxies    []Proxy
	// LatePort is a UDP port whose sockets follow the addresses of the machine. 0 means none.
	LatePort int
	// Defect is the one with which it starts.
	Defect Defect
	// Alive is the file that is served as /alive.html. Without that file, the status is 503. If it is empty, the page always exists.
	Alive string
	Talk  []string      // addresses for Interactive, Download and HalfClosed, ":22"
	Delay time.Duration // before each answer to / and to a datagram
}

type Server struct{ *child }

// ready is the only line that a server writes.
type ready struct{ Ready bool }

// Serve starts a server in the namespace and returns when it listens.
func Serve(n *lab.Namespace, s Service) (*Server, error) {
	c, err := startRole(n, roleServe, s, "")
	if err != nil {
		return nil, err
	}
	var r ready
	if err := c.lines.Decode(&r); err != nil {
		c.close()
		return nil, fmt.Errorf("start server in %s: %w", n.Name, err)
	}
	// This goroutine also refers to the pipe. Otherwise the garbage collector could close it, and
	// the server would end.
	go func() {
		<-c.Done()
		c.close()
	}()
	return &Server{c}, nil
}

func (s *Server) Close() error { return s.Kill() }

// serve is the process of a server.
func serve(s Service, parent io.Reader, out *json.Encoder) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	var d defects
	d.current.Store(int32(s.Defect))
	server := &http.Server{Handler: d.spoil(handler(s)), ReadHeaderTimeout: time.Minute}
	for _, address := range s.HTTP {
		ln, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		group.Go(func() error { return server.Serve(ln) })
	}
	for _, address := range s.Talk {
		ln, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		group.Go(func() error { return talk(ctx, ln, s.Name) })
		context.AfterFunc(ctx, func() { ln.Close() })
	}
	for _, p := range s.Proxies {
		ln, err := p.listen()
		if err != nil {
			return err
		}
		group.Go(func() error { return acceptAll(ln, p.pass) })
		context.AfterFunc(ctx, func() { ln.Close() })
	}
	if s.LatePort != 0 {
		late := lateSockets{port: s.LatePort, bound: map[string]*net.UDPConn{}}
		late.bind()
		go late.follow(ctx)
	}
	for _, address := range s.MySQL {
		ln, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		group.Go(func() error { return acceptAll(ln, func(conn net.Conn) { greetAsMySQL(conn, s.Name, &d) }) })
		context.AfterFunc(ctx, func() { ln.Close() })
	}
	for _, address := range s.DNS {
		if err := startDNS(address, answerDNS(s.Name, &d)); err != nil {
			return err
		}
	}
	for _, address := range s.UDP {
		conns, err := listenEcho(address)
		if err != nil {
			return err
		}
		for _, conn := range conns {
			group.Go(func() error { return echo(conn, s.Name, s.Delay) })
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
	}
	go func() {
		d.follow(parent)
		cancel()
	}()
	context.AfterFunc(ctx, func() { server.Close() })
	if err := out.Encode(ready{true}); err != nil {
		return err
	}
	<-ctx.Done()
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// acceptAll serves each connection of a listener in a goroutine, until the listener is closed.
func acceptAll(ln net.Listener, serve func(net.Conn)) error {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			serve(conn)
		}()
	}
}

// handler answers with the node's name in a header and in the body.
func handler(s Service) http.Handler {
	name := s.Name
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		if s.Delay > 0 {
			<-time.After(s.Delay)
		}
		w.Header().Set(nodeHeader, name)
		fmt.Fprintln(w, name)
	})
	mux.HandleFunc("/slow", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(nodeHeader, name)
		if err := download(r.Context(), w, r.FormValue("for"), r.FormValue("bytes")); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
	})
	mux.HandleFunc(socketPath, answerSocket(s.Name))
	// The page for health checks.
	mux.HandleFunc("/alive.html", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(nodeHeader, name)
		if s.Alive != "" {
			if _, err := os.Stat(s.Alive); err != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			http.ServeFile(w, r, s.Alive)
			return
		}
		fmt.Fprintln(w, "foobar3000")
	})
	return mux
}

const downloadStep = 20 * time.Millisecond

// download writes size bytes evenly over a time.
func download(ctx context.Context, w http.ResponseWriter, lasts, size string) error {
	span, err := time.ParseDuration(lasts)
	if err != nil {
		return err
	}
	total, err := strconv.Atoi(size)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Length", size)
	pieces := int(span/downloadStep) + 1
	tick := time.NewTicker(downloadStep)
	defer tick.Stop()
	for i := range pieces {
		n := total*(i+1)/pieces - total*i/pieces
		if _, err := w.Write(make([]byte, n)); err != nil {
			return nil // The client has gone. The same below.
		}
		if err := http.NewResponseController(w).Flush(); err != nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
	return nil
}
