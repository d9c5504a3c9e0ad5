package duel

import (
	"bufio"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// connection talks to a server of package load, which echoes each byte.
type connection struct {
	socket *os.File
	source netip.Addr
	node   string
	busy   bool

	mu   sync.Mutex
	seen history
}

// history is what has happened to a connection.
type history struct {
	pending  time.Time // when the request was sent that has no answer yet
	answered time.Time // when the last request was sent that has one
	stall    time.Duration
	ended    time.Time
	err      error
}

// connect returns when the server has said its name.
func (s *Site) connect(source netip.Addr, limit time.Duration) (*connection, error) {
	socket, err := s.Clients[0].Connect(unix.SOCK_STREAM, source, netip.AddrPortFrom(s.Address, port))
	if err != nil {
		return nil, err
	}
	c := &connection{socket: socket, source: source}
	if err := c.greet(limit); err != nil {
		socket.Close()
		return nil, err
	}
	return c, nil
}

// noGreetingError says that the handshake was complete, and the server was silent afterwards.
type noGreetingError struct{ client netip.AddrPort }

func (e noGreetingError) Error() string {
	return fmt.Sprintf("the server does not answer the first request from %s", e.client)
}

// localAddress is the client's end of the connection. Its port is 0 if the socket is closed.
func (c *connection) localAddress() netip.AddrPort {
	var name unix.Sockaddr
	if raw, err := c.socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { name, _ = unix.Getsockname(int(fd)) })
	}
	var local int
	switch a := name.(type) {
	case *unix.SockaddrInet4:
		local = a.Port
	case *unix.SockaddrInet6:
		local = a.Port
	}
	return netip.AddrPortFrom(c.source, uint16(local))
}

func (c *connection) greet(limit time.Duration) error {
	if err := c.socket.SetDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(c.socket, "echo"); err != nil {
		return err
	}
	line, err := bufio.NewReader(c.socket).ReadString('\n')
	c.node = strings.TrimSpace(line)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return noGreetingError{client: c.localAddress()}
	}
	return errors.Join(err, c.socket.SetDeadline(time.Time{}))
}

// read notes the answers until the connection ends.
func (c *connection) read() {
	for c.history().err == nil {
		_, err := c.socket.Read(make([]byte, 1))
		c.mu.Lock()
		if !c.seen.pending.IsZero() && err == nil {
			c.seen.stall = max(c.seen.stall, time.Since(c.seen.pending))
			c.seen.answered, c.seen.pending = c.seen.pending, time.Time{}
		}
		c.seen.end(err)
		c.mu.Unlock()
	}
}

// end keeps the first error. The kernel reports a reset to either the reader or the writer, so that one counts also later.
func (h *history) end(err error) {
	if err != nil && (h.err == nil || errors.Is(err, unix.ECONNRESET)) {
		h.ended, h.err = time.Now(), err
	}
}

// ask sends a request, unless one is under way.
func (c *connection) ask() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen.err == nil && c.seen.pending.IsZero() {
		c.seen.pending = time.Now()
		_, err := c.socket.WriteString("?")
		c.seen.end(err)
	}
}

func (c *connection) history() history {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen
}

func (c *connection) String() string {
	if c.busy {
		return fmt.Sprintf("busy, from %s to %s", c.source, c.node)
	}
	return fmt.Sprintf("idle, from %s to %s", c.source, c.node)
}
