package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"

	"earshot/e2e/lab"
)

// Idle are connections to a Talk server that only read, as subscribers do.
type Idle struct {
	mu  sync.Mutex
	all []*idleConn
}

type idleConn struct {
	net.Conn
	node  string
	ended time.Time
	err   error
}

// OpenIdle opens so many of them. Close them at the end.
func OpenIdle(ctx context.Context, from *lab.Namespace, to netip.AddrPort, count int) (*Idle, error) {
	idle := &Idle{}
	for range count {
		conn, err := from.Dial(ctx, "tcp", to.String())
		if err != nil {
			idle.Close()
			return nil, err
		}
		c, in := &idleConn{Conn: conn}, bufio.NewReader(conn)
		idle.all = append(idle.all, c)
		_ = conn.(*net.TCPConn).SetKeepAlive(false) // Go's probes would find a dead node
		if _, err := fmt.Fprintln(conn, "echo"); err != nil {
			idle.Close()
			return nil, err
		}
		if c.node, err = in.ReadString('\n'); err != nil {
			idle.Close()
			return nil, err
		}
		c.node = strings.TrimSpace(c.node)
		go func() {
			_, err := in.ReadByte()
			idle.mu.Lock()
			defer idle.mu.Unlock()
			c.ended, c.err = time.Now(), err
		}()
	}
	return idle, nil
}

// Of counts the connections of a node, and says when those were reset that are.
func (i *Idle) Of(node string) (count int, resets []time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, c := range i.all {
		if c.node != node {
			continue
		}
		if count++; errors.Is(c.err, syscall.ECONNRESET) {
			resets = append(resets, c.ended)
		}
	}
	return count, resets
}

// Close closes the connections.
func (i *Idle) Close() {
	for _, c := range i.all {
		c.Close()
	}
}
