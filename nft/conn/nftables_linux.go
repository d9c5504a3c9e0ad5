package conn

import (
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Socket buffers, in bytes. A transaction is one message to the kernel: 65,536 buckets in four sets
// take about 4 MiB. The kernel may reply to each part of it. Without CAP_NET_ADMIN in the initial
// user namespace, the limits of the system apply (net.core.wmem_max).
const (
	sendBuffer    = 16 << 20
	ReceiveBuffer = 8 << 20
)

// RequestTimeout is the longest wait for the kernel's replies to one query or transaction. It is long, because a
// transaction waits while another program loads its firewall.
const RequestTimeout = 30 * time.Second

// NFTables is a lasting nf_tables connection. Several goroutines may use it, one after another.
type NFTables struct {
	ns      *Namespace
	timeout time.Duration
	mu      sync.Mutex     // guards conn, and is held while it is used
	conn    *nftables.Conn // nil until it is needed, and after an error
	socket  *netlink.Conn  // of conn
}

// NFTables returns a connection that opens when it is first used.
func (n *Namespace) NFTables() *NFTables { return &NFTables{ns: n, timeout: RequestTimeout} }

// Dial connects. Callers need it only to see an error early.
func (t *NFTables) Dial() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.dial()
}

func (t *NFTables) dial() error {
	if t.conn != nil {
		return nil
	}
	err := t.ns.Do(func() error {
		var err error
		t.conn, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(t.setUp))
		return err
	})
	if err != nil {
		return fmt.Errorf("open nf_tables connection: %w", err)
	}
	return nil
}

func (t *NFTables) setUp(c *netlink.Conn) error {
	t.socket = c
	// A message that does not fit into the buffers fails later with an error.
	_ = c.SetWriteBuffer(sendBuffer)
	_ = c.SetReadBuffer(ReceiveBuffer)
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var nameErr error
	if err := raw.Control(func(fd uintptr) {
		var sa unix.Sockaddr
		sa, nameErr = unix.Getsockname(int(fd))
		if nameErr == nil {
			t.ns.notePort(sa.(*unix.SockaddrNetlink).Pid)
		}
	}); err != nil {
		return err
	}
	return nameErr
}

// Transact sends what fill writes as one transaction: the kernel takes all of it or nothing. The error is its first refusal.
func (t *NFTables) Transact(fill func(c *nftables.Conn) error) error {
	return t.Read(func(c *nftables.Conn) error {
		if err := fill(c); err != nil {
			return err
		}
		return c.Flush()
	})
}

// Read runs queries. After an error the connection is closed, because replies to the failed request may still be queued
// on it.
func (t *NFTables) Read(query func(c *nftables.Conn) error) error {
	return t.use(func() error {
		return t.withTimeout(func() error { return query(t.conn) })
	})
}

func (t *NFTables) use(work func() error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.dial(); err != nil {
		return err
	}
	err := work()
	if err != nil {
		t.close()
	}
	return err
}

// withTimeout ends a wait for the kernel by closing the socket. A read deadline would not do: once it is over, the
// library tries for ever to read the replies that are queued.
func (t *NFTables) withTimeout(wait func() error) error {
	socket := t.socket
	timer := time.AfterFunc(t.timeout, func() { _ = socket.Close() })
	defer timer.Stop() // also after a panic
	err := wait()
	if !timer.Stop() {
		return fmt.Errorf("wait for nf_tables: %w", os.ErrDeadlineExceeded)
	}
	return err
}

// Close closes the connection. The next use opens another.
func (t *NFTables) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.close()
}

func (t *NFTables) close() {
	if t.conn != nil {
		_ = t.conn.CloseLasting() // nothing is lost with it
		t.conn = nil
	}
}
