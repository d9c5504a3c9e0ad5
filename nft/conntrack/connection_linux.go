package conntrack

import (
	"fmt"
	"sync"

	"earshot/nft/conn"
)

// A connection to conntrack stays open, because closing a netfilter socket is slow. The kernel then
// waits for an RCU grace period, and blocks all nf_tables transactions of the namespace meanwhile
// (nft_rcv_nl_event in net/netfilter/nf_tables_api.c). On a busy machine that takes longer than a
// lease.
type connection struct {
	ns *conn.Namespace

	mu        sync.Mutex // guards what follows
	netfilter *conn.Netfilter
	ended     endedTimes // read when the connection opens
}

// use calls f with the connection. If f fails, the connection is closed.
func (c *connection) use(f func(*conn.Netfilter) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.netfilter == nil {
		n, err := c.ns.DialNetfilter(conn.ReceiveBuffer)
		if err != nil {
			return fmt.Errorf("open conntrack: %w", err)
		}
		c.netfilter = n
		c.ended = readEndedTimes(c.ns)
	}
	err := f(c.netfilter)
	if err != nil {
		c.closeLocked()
	}
	return err
}

func (c *connection) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked()
}

// closeLocked closes the connection; the caller holds the lock.
func (c *connection) closeLocked() {
	if c.netfilter != nil {
		_ = c.netfilter.Close() // nothing is lost with it
		c.netfilter = nil
	}
}
