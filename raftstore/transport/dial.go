package transport

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"earshot/internal/sockets"
)

// DialTimeout limits the time for a new connection to a node. It is short, so that after a
// network failure nobody waits until TCP sends a lost SYN again (1 s).
func DialTimeout(lease time.Duration) time.Duration {
	return min(max(lease, 100*time.Millisecond), 2*time.Second)
}

// CallTimeout limits the time until a node replies to a call of Raft's: long enough for a slow disk, short enough to
// notice a dead connection.
func CallTimeout(lease time.Duration) time.Duration {
	return min(max(4*lease, time.Second), 10*time.Second)
}

// keepAlive notices within 20 s that the other node is gone.
func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 5 * time.Second, Count: 3}
}

// Client returns an HTTP client for the API of other nodes, at https://ip:port/. It does not
// limit the time of a request.
func (p *Port) Client() *http.Client {
	return &http.Client{
		Transport:     &keyedTransport{port: p},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// newPool returns an empty pool of connections to the API of other nodes.
func (p *Port) newPool() *http.Transport {
	return &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			c, err := p.dial(ctx, protocolHTTP, address, anyServer)
			if err != nil {
				return nil, err
			}
			return c, nil
		},
		MaxIdleConnsPerHost: 4,
		IdleConnTimeout:     15 * time.Second, // after a burst, both ends pay for idle connections
		DisableCompression:  true,
	}
}

// dial connects to the node at an address. The node must have the given server id, unless that
// is anyServer.
func (p *Port) dial(ctx context.Context, protocol, address, serverID string) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, DialTimeout(p.options.Lease))
	defer cancel()
	raw, err := p.options.Sockets.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	keyed := &keyedConn{Conn: raw}
	c := tls.Client(keyed, p.keys.Load().clientConfig(keyed, protocol, serverID))
	err = c.HandshakeContext(ctx)
	if socket, ok := raw.(*net.TCPConn); ok && err == nil && protocol == protocolHTTP {
		// After Close the kernel drops what it has not delivered yet. A request that was
		// given up must not arrive after a newer one: an old `out` would undo an `in`.
		err = socket.SetLinger(0)
	}
	if err != nil {
		raw.Close()
		return nil, p.explainDial(address, err)
	}
	keyed.authenticated()
	return c, nil
}

// raftStream gives Raft its connections. Addresses have the form "server id@ip:port".
type raftStream struct {
	*protocolListener
	connSet
	port *Port
}

// Accept implements raft.StreamLayer.
func (s *raftStream) Accept() (net.Conn, error) {
	c, err := s.protocolListener.Accept()
	if err != nil {
		return nil, err
	}
	return s.add(c), nil
}

// Dial implements raft.StreamLayer.
func (s *raftStream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.isClosed() {
		return nil, net.ErrClosed // without a wait for a node that cannot be reached
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	serverID, at, _ := strings.Cut(string(address), "@")
	c, err := s.port.dial(ctx, protocolRaft, at, serverID)
	if err != nil {
		return nil, err
	}
	return s.add(c), nil
}

func (s *raftStream) preferredKey() string { return s.port.keys.Load().held[0].name }

// Sockets are what a port runs on. Tests with a fake clock have theirs in memory.
type Sockets interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

type tcp struct{}

func (tcp) Listen(address string) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: keepAlive(), Control: sockets.PreferRaw}
	l, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	return preferring{l}, nil
}

// preferring gives accepted connections their priority. Older kernels do not pass the listener's priority on.
type preferring struct{ net.Listener }

func (l preferring) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	sockets.Prefer(c)
	return c, err
}

func (tcp) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{KeepAliveConfig: keepAlive(), Control: sockets.PreferRaw}
	return dialer.DialContext(ctx, "tcp", address)
}
