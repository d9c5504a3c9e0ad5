package conntrack

import (
	"fmt"
	"net/netip"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// A Table has the flows of one network namespace. Its methods may be called from several
// goroutines.
type Table struct {
	ns      *conn.Namespace
	links   *netlink.Handle
	lists   connection // for requests that read the whole table
	lookups connection // for Has, which must not wait for a long list

	translating sync.Map // the addresses at which the first pass of resetSingle has found translations
}

// New returns the flows of a namespace. The caller closes links after the table.
func New(ns *conn.Namespace, links *netlink.Handle) *Table {
	return &Table{ns: ns, links: links, lists: connection{ns: ns}, lookups: connection{ns: ns}}
}

// Close closes the connections to the kernel.
func (t *Table) Close() {
	t.lists.close()
	t.lookups.close()
}

// Use returns how full the kernel's table of flows is.
func (t *Table) Use() (use spec.ConntrackUse, err error) {
	m := conn.StartMessage(nil, messageGetStats, 0, 0, unix.AF_UNSPEC, 0)
	conn.EndMessage(m, 0)
	perCPU := conn.StartMessage(nil, messageGetStatsOfCPUs, unix.NLM_F_DUMP, 0, unix.AF_UNSPEC, 0)
	conn.EndMessage(perCPU, 0)
	err = t.lists.use(func(c *conn.Netfilter) error {
		if err := c.Dump(perCPU, func(body []byte) {
			use.Dropped += uint32(number(conn.Attribute(conn.AttributesOf(body), attrStatsDrop)))
			use.Evicted += uint32(number(conn.Attribute(conn.AttributesOf(body), attrStatsEarlyDrop)))
		}); err != nil {
			return err
		}
		return c.Converse(m, 1, func(_ int, kind uint16, body []byte) error {
			if kind == unix.NLMSG_ERROR {
				return conn.ErrorOf(body)
			}
			use.Count = uint32(number(conn.Attribute(conn.AttributesOf(body), attrStatsCount)))
			use.Max = uint32(number(conn.Attribute(conn.AttributesOf(body), attrStatsMax)))
			return nil
		})
	})
	if err != nil {
		return use, fmt.Errorf("read size of conntrack: %w", err)
	}
	return use, nil
}

// addresses are the virtual IPs of this node with their services.
type addresses map[netip.Addr]spec.Address

// fromClient returns the direction in which packets go to a virtual IP. A server may have sent
// the first packet, as TFTP does from a port of its own. TCP connections that the server opened are
// not connections of clients.
func (a addresses) fromClient(e entry) tuple {
	_, to := a[e.original.server.Addr()]
	_, from := a[e.original.client.Addr()]
	if from && !to && e.protocol != unix.IPPROTO_TCP {
		return tuple{client: e.original.server, server: e.original.client}
	}
	return e.original
}

// bucketOf returns the bucket of a flow, and the service that decides about the flow. ok is false for flows that our
// rules never see: flows to other addresses, and the node's flows to itself.
func (a addresses) bucketOf(protocol uint8, t tuple) (service string, bucket hashmode.Bucket, ok bool) {
	at, ours := a[t.server.Addr()]
	if !ours || t.client.Addr() == t.server.Addr() {
		return "", 0, false
	}
	decides, hash := at.Decider(protocol, t.server.Port())
	return decides.Name, hash.Bucket(t.client, t.server.Port()), true
}
