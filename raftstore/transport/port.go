package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// handshakeTimeout limits the time until a connection has proved the cluster key.
	handshakeTimeout = 3 * time.Second
	// maxHandshakes limits the connections that have not proved the key yet, and maxHandshakesEach limits them for one
	// address, so that one host cannot shut out the others. A host with many addresses can use up the first limit. It
	// does not apply to nodes.
	maxHandshakes     = 256
	maxHandshakesEach = 32
	// maxConnections limits all connections, except new ones from nodes.
	maxConnections = 1024
	// acceptPause is the wait after a failed accept, for example when the process has too many
	// open files.
	acceptPause = 50 * time.Millisecond
)

// Options describe the node that opens a port.
type Options struct {
	Listen   string // ip:port
	Key      Key
	Name     string        // the node's name
	ServerID string        // the id of the node's data directory
	Lease    time.Duration // timeouts follow from it
	Log      *slog.Logger
	Sockets  Sockets // nil: the kernel's TCP
}

// Port is a node's TCP port for other nodes, and its way to the ports of the others. Both ends
// of a connection prove the cluster key. Raft and the HTTP API share the port.
type Port struct {
	options  Options
	listener net.Listener
	keys     atomic.Pointer[keyring]
	notices  atomic.Pointer[map[string]string]
	tls      *tls.Config
	limit    *LogLimit
	nodes    Nodes
	http     *protocolListener
	open     connSet
	invited  invitations

	mu         sync.Mutex
	raft       *protocolListener // nil before Raft starts
	handshakes map[netip.Addr]int
	pending    int // the sum of handshakes
}

// Nodes knows the nodes of the cluster.
type Nodes interface {
	// IsNode reports whether a node has the address.
	IsNode(netip.Addr) bool
}

// Listen opens the port. It accepts nothing before Run.
func Listen(o Options, nodes Nodes) (*Port, error) {
	keys, err := newKeyring(o, &keyring{}, o.Key)
	if err != nil {
		return nil, err
	}
	if o.Sockets == nil {
		o.Sockets = tcp{}
	}
	l, err := o.Sockets.Listen(o.Listen)
	if err != nil {
		return nil, fmt.Errorf("open the port for other nodes: %w", err)
	}
	p := &Port{
		options:    o,
		listener:   l,
		limit:      NewLogLimit(o.Log),
		nodes:      nodes,
		http:       newProtocolListener(l.Addr()),
		handshakes: map[netip.Addr]int{},
	}
	p.keys.Store(keys)
	p.tls = &tls.Config{GetConfigForClient: p.configFor, MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true}
	return p, nil
}

// configFor chooses the certificate for a connection: the cluster's, or an invitation's.
func (p *Port) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if slices.Contains(hello.SupportedProtos, protocolJoin) {
		i, err := p.invited.find(hello.ServerName)
		if err != nil {
			return nil, err
		}
		return i.identity.serverConfig(protocolJoin), nil
	}
	if hello.ServerName != anyServer && hello.ServerName != p.options.ServerID {
		return nil, fmt.Errorf("%w: %q", errOtherServer, hello.ServerName)
	}
	if config, err := p.noticeFor(hello.SupportedProtos); config != nil || err != nil {
		return config, err
	}
	key := p.keys.Load().choose(hello.SupportedProtos)
	if c, ok := hello.Conn.(*keyedConn); ok {
		c.key = key
	}
	return key.server, nil
}

// Addr is the address that the port listens on.
func (p *Port) Addr() string { return p.listener.Addr().String() }

// Close closes a port on which Run was never called.
func (p *Port) Close() error { return p.listener.Close() }

// Run accepts connections and serves HTTP requests with the handler until the context ends. Then it closes all
// connections and waits for its goroutines.
func (p *Port) Run(ctx context.Context, handler http.Handler) error {
	server := p.httpServer(ctx, handler)
	var group sync.WaitGroup
	group.Go(func() { _ = server.Serve(p.http) }) // ends only by Shutdown
	stop := context.AfterFunc(ctx, func() { p.listener.Close() })
	defer stop()
	for ctx.Err() == nil {
		c, err := p.listener.Accept()
		if err != nil {
			if ctx.Err() == nil {
				p.limit.Log(slog.LevelWarn, "accept", "cannot accept connections from other nodes", "error", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(acceptPause):
			}
			continue
		}
		if err := p.admit(c); err != nil {
			p.limit.Log(slog.LevelWarn, "limit", "refused a connection", "from", c.RemoteAddr(), "error", err)
			c.Close()
			continue
		}
		c = p.open.add(c)
		group.Go(func() { p.handshake(ctx, c) })
	}
	p.listener.Close() // stop may come before the goroutine that does it
	p.open.closeAll()
	_ = server.Shutdown(context.WithoutCancel(ctx)) // waits for requests: their contexts have ended
	group.Wait()
	return nil
}

// httpServer returns the server for the HTTP API. Its requests end with the context.
func (p *Port) httpServer(ctx context.Context, handler http.Handler) *http.Server {
	return &http.Server{
		Handler:           handler,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(p.options.Log.Handler(), slog.LevelDebug),
	}
}

var (
	errTooMany     = errors.New("too many connections")
	errTooManyHere = errors.New("too many connections without a key from this address")
)

// admit counts a new connection that has not proved the key yet, if the limits allow it.
func (p *Port) admit(c net.Conn) error {
	from := remoteAddr(c)
	isNode := p.nodes.IsNode(from)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !isNode && (p.open.len() >= maxConnections || p.pending >= maxHandshakes):
		return errTooMany
	case p.handshakes[from] >= maxHandshakesEach:
		return errTooManyHere
	}
	p.pending++
	p.handshakes[from]++
	return nil
}

// handshakeEnded is the opposite of admit.
func (p *Port) handshakeEnded(from netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending--
	p.handshakes[from]--
	if p.handshakes[from] == 0 {
		delete(p.handshakes, from)
	}
}

func remoteAddr(c net.Conn) netip.Addr {
	a, err := netip.ParseAddrPort(c.RemoteAddr().String())
	if err != nil {
		return netip.Addr{}
	}
	return a.Addr().Unmap()
}

// handshake lets a connection prove the key, and hands it to Raft or to the HTTP server.
func (p *Port) handshake(ctx context.Context, raw net.Conn) {
	from := remoteAddr(raw)
	keyed := &keyedConn{Conn: raw}
	c := tls.Server(keyed, p.tls)
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	err := c.HandshakeContext(ctx)
	p.handshakeEnded(from)
	if err != nil {
		c.Close()
		p.logRefused(ctx, from, err)
		return
	}
	keyed.authenticated()
	switch c.ConnectionState().NegotiatedProtocol {
	case protocolHTTP:
		// net/http refuses a *tls.Conn whose ALPN protocol it does not know.
		p.http.put(struct{ net.Conn }{c})
	case protocolRaft:
		p.raftListener().put(c)
	case protocolJoin:
		if err := p.welcome(c); err != nil {
			p.limit.Log(slog.LevelInfo, "welcome", "an invited machine has not joined", "from", from, "error", err)
		}
	default:
		c.Close()
	}
}

// logRefused logs a failed handshake, unless this node is stopping.
func (p *Port) logRefused(ctx context.Context, from netip.Addr, err error) {
	err = explain(from.String(), err)
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
	case errors.Is(err, ErrWrongKey):
		p.limit.Log(slog.LevelWarn, "key "+from.String(), "refused the node at "+from.String(), "error", err)
	case errors.Is(err, errOtherServer):
		p.limit.Log(slog.LevelDebug, "other", "refused a node", "from", from, "error", err)
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		// A peer gives up while this node is paused, and a monitoring system only connects.
		p.limit.Log(slog.LevelDebug, "closed", "a connection was closed before its handshake", "from", from, "error", err)
	default:
		p.limit.Log(slog.LevelInfo, "handshake", "refused a connection", "from", from, "error", err)
	}
}

// openRaft returns the listener for Raft's connections, instead of the one before.
func (p *Port) openRaft() *protocolListener {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.raft = newProtocolListener(p.listener.Addr())
	return p.raft
}

func (p *Port) raftListener() *protocolListener {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.raft
}
