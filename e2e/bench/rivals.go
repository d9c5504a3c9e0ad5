package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"earshot/hashmode"
)

// A rival is a cluster without Earshot. It has a segment of its own, where nobody else hears its frames or
// makes it hear theirs.
type rival struct {
	*cluster
	way  way
	note string
}

// rival serves the web on all nodes of a new cluster, and has arrange do the rest. Each host more hears the
// frames that go to all, and costs time.
func (r *environment) rival(ctx context.Context, name, note string, clients int, arrange func(*cluster) (netip.AddrPort, error)) (*rival, error) {
	c, err := r.cluster(hashmode.SourceIPSourcePort, clients)
	if err != nil {
		return nil, err
	}
	var at netip.AddrPort
	if _, err = c.serve(ctx); err == nil {
		at, err = arrange(c)
	}
	if err != nil {
		c.closeWith(&err)
		return nil, err
	}
	return &rival{c, way{name, c.Clients[0], at, c.Clients[0].SourceList(connections)}, note}, nil
}

// balanced has HAProxy in front of the nodes.
func (r *environment) balanced(ctx context.Context) (*rival, error) {
	const note = "HAProxy keeps its connections to the nodes when clients close theirs. That is its best case."
	return r.rival(ctx, wayHAProxy, note, 2, func(c *cluster) (netip.AddrPort, error) {
		host := c.Clients[1]
		return netip.AddrPortFrom(host.Port.Addr, 80), c.balance(ctx, host, r.dir)
	})
}

// leastRules has rules that drop the frames of other nodes, take the rest for this node's, and track
// connections. Nothing less can share an address between nodes that all hear every frame. So it shows what the
// idea costs, and the rest is Earshot's.
func (r *environment) leastRules(ctx context.Context) (*rival, error) {
	const (
		note = "The least rules drop what a hash gives to other nodes, and track connections. No node notices a death, and nothing moves."
		text = `table netdev least {
	chain ingress {
		type filter hook ingress device %[5]s priority 0;
		ip daddr %[1]s jhash ip saddr . tcp sport mod %[2]d seed %[3]d != %[4]d drop
		ip daddr %[1]s meta pkttype set host
	}
}
table ip least {
	chain prerouting {
		type filter hook prerouting priority 0;
		ct state established accept
	}
}
`
	)
	return r.rival(ctx, wayLeast, note, 1, func(c *cluster) (at netip.AddrPort, err error) {
		for i, n := range c.Nodes {
			rules := fmt.Sprintf(text, shared, len(c.Nodes), frameSeed, i, n.Port.Device)
			err = errors.Join(err, sharedHere(n.Namespace), command(ctx, n.Namespace, "nft", rules, "-f", "-"))
		}
		client := c.Clients[0] // without Earshot, each node would answer its question with a MAC of its own
		return netip.AddrPortFrom(shared, 80), errors.Join(err, client.Do(func() error { return setClusterMAC(client.Port.Device) }))
	})
}
