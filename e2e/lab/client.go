package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Client is a host that sends requests. Besides its own address it has a whole network of source
// addresses.
type Client struct {
	*Namespace
	Port *Port
	// Sources is a network. Each address in it belongs to the client.
	Sources netip.Prefix
}

// Source returns the i-th source address, counted from 0. It skips the first and last address of
// the network.
func (c *Client) Source(i int) netip.Addr {
	span := uint32(1)<<(32-c.Sources.Bits()) - 2
	b := c.Sources.Masked().Addr().As4()
	n := binary.BigEndian.Uint32(b[:]) + 1 + uint32(i)%span
	binary.BigEndian.PutUint32(b[:], n)
	return netip.AddrFrom4(b)
}

func (c *Client) SourceList(n int) []netip.Addr {
	list := make([]netip.Addr, n)
	for i := range list {
		list[i] = c.Source(i)
	}
	return list
}

// SourcesApart returns n source addresses, spread over the whole network.
func (c *Client) SourcesApart(n int) []netip.Addr {
	step := (1<<(32-c.Sources.Bits()) - 2) / n
	list := make([]netip.Addr, n)
	for i := range list {
		list[i] = c.Source(i * step)
	}
	return list
}

// RouteHere makes the nodes send packets for an IPv6 network to the client. The client has none of
// its addresses and drops them.
func (c *Client) RouteHere(l *Lab, network netip.Prefix) error {
	for _, n := range l.Nodes {
		err := n.Do(func() error { return routesVia(c.Port.Addr, c.Port.IPv6, network) })
		if err != nil {
			return fmt.Errorf("route from %s: %w", n.Name, err)
		}
	}
	return nil
}

// AddAddress adds an address to the client's interface.
func (c *Client) AddAddress(prefix string) error { return c.Port.add(c.Namespace, prefix) }

// newClient builds a client; number counts from 0.
func newClient(segment *Segment, number int) (*Client, error) {
	c := &Client{Sources: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(9 + number), 0, 0}), 16)}
	var err error
	if c.Namespace, err = NewNamespace(fmt.Sprintf("c%d", number+1)); err != nil {
		return nil, err
	}
	if c.Port, err = segment.connect(c.Namespace, byte(101+number)); err != nil {
		c.Close()
		return nil, err
	}
	if err = c.Do(c.ownSources); err != nil {
		c.Close()
		return nil, fmt.Errorf("give %s its sources: %w", c.Name, err)
	}
	return c, nil
}

// ownSources makes every source address local (AnyIP). ARP requests must carry the address on the
// segment, not a source address.
func (c *Client) ownSources() error {
	if err := writeSysctl("net/ipv4/conf/all/arp_announce", "2"); err != nil {
		return err
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return netlink.RouteAdd(&netlink.Route{
		LinkIndex: lo.Attrs().Index, Dst: ipNet(c.Sources), Table: unix.RT_TABLE_LOCAL,
		Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST,
	})
}

// RouteFrom adds a route from a host to the client's source addresses.
func (c *Client) RouteFrom(n *Namespace) error {
	if err := n.Do(c.routeTo); err != nil {
		return fmt.Errorf("route from %s to %s: %w", n.Name, c.Name, err)
	}
	return nil
}

func (c *Client) routeTo() error {
	return netlink.RouteAdd(&netlink.Route{Dst: ipNet(c.Sources), Gw: c.Port.Addr.AsSlice()})
}

// OwnIPv6 gives the client a whole IPv6 network, and returns its first addresses. Call it once, when all
// nodes are there.
func (c *Client) OwnIPv6(l *Lab, count int) ([]netip.Addr, error) {
	network := netip.PrefixFrom(netip.AddrFrom16([16]byte{0: 0xfd, 3: c.Sources.Addr().As4()[1]}), 64)
	err := c.Do(func() error {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		return errors.Join(writeSysctl("net/ipv6/ip_nonlocal_bind", "1"),
			netlink.RouteAdd(&netlink.Route{LinkIndex: lo.Attrs().Index, Dst: ipNet(network), Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL}))
	})
	var list []netip.Addr
	for a := network.Addr().Next(); len(list) < count; a = a.Next() {
		list = append(list, a)
	}
	return list, errors.Join(err, c.RouteHere(l, network))
}
