package raftstore

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// bubbles has the sockets of each test that runs in one.
var bubbles sync.Map

// inBubble runs a test with a fake clock. Its nodes have real data directories and speak TLS, over sockets in memory.
func inBubble(t *testing.T, test func(t *testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bubbles.Store(t, &memorySockets{listeners: map[string]*memoryListener{}})
		t.Cleanup(func() {
			bubbles.Delete(t)
			time.Sleep(time.Minute) // for calls that nobody waits for: time stands still after the test
		})
		test(t)
	})
}

// socketsOf is nil outside of a bubble.
func socketsOf(t testing.TB) *memorySockets {
	found, _ := bubbles.Load(t)
	m, _ := found.(*memorySockets)
	return m
}

// memorySockets replaces the sockets of the machine within a bubble.
type memorySockets struct {
	mu        sync.Mutex
	listeners map[string]*memoryListener
	given     int
}

// freeAddress returns addresses in no order, because the lowest one founds a cluster.
func (m *memorySockets) freeAddress() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.given++
	return fmt.Sprintf("127.0.0.1:%d", 10000+100*rand.IntN(200)+m.given)
}

func (m *memorySockets) Listen(address string) (net.Listener, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.listeners[address] != nil {
		return nil, syscall.EADDRINUSE
	}
	m.listeners[address] = &memoryListener{sockets: m, address: address, backlog: make(chan net.Conn, 128)}
	return m.listeners[address], nil
}

func (m *memorySockets) Dial(ctx context.Context, address string) (net.Conn, error) {
	time.Sleep(latency)
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.listeners[address]
	if l == nil || len(l.backlog) == cap(l.backlog) || ctx.Err() != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: cmp.Or[error](ctx.Err(), syscall.ECONNREFUSED)}
	}
	client, near := net.Pipe()
	server, far := net.Pipe()
	go carry(near, far)
	go carry(far, near)
	l.backlog <- server
	return client, nil
}

const latency = 100 * time.Microsecond

// carry is one direction of a connection. Unlike a pipe, it has a buffer and takes time.
func carry(from, to net.Conn) {
	buffer := make(chan []byte, 4096)
	go func() {
		defer to.Close()
		for data := range buffer {
			time.Sleep(latency)
			_, _ = to.Write(data) // the other direction ends the connection
		}
	}()
	defer close(buffer)
	for data := make([]byte, 32<<10); ; {
		n, err := from.Read(data)
		if err != nil {
			return
		}
		buffer <- slices.Clone(data[:n])
	}
}

// A memoryListener listens at one address of memorySockets.
type memoryListener struct {
	sockets *memorySockets
	address string
	backlog chan net.Conn
}

func (l *memoryListener) Accept() (net.Conn, error) {
	if c, open := <-l.backlog; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *memoryListener) Close() error {
	l.sockets.mu.Lock()
	defer l.sockets.mu.Unlock()
	if l.sockets.listeners[l.address] != l {
		return net.ErrClosed
	}
	delete(l.sockets.listeners, l.address)
	close(l.backlog)
	for c := range l.backlog {
		c.Close()
	}
	return nil
}

func (l *memoryListener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.address))
}
