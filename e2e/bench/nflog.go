package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// ipv6Addresses is how many virtual IPs the clusters have that show the gain of NFLOG. Without it, an agent
// needs a packet socket for each IPv6 one, and every accepted frame passes all of them.
const ipv6Addresses = 20

func nflogPart() part {
	return part{
		name:    "nflog",
		doc:     "requests/s with many IPv6 virtual IPs, with NFLOG and with packet sockets",
		prepare: needServers,
		run:     measureNFLOG,
		limit:   func(options) time.Duration { return 2 * time.Minute },
	}
}

func measureNFLOG(ctx context.Context, r *environment) (t table, err error) {
	ctx, cancel := context.WithCancel(ctx) // releases the NFLOG groups
	defer cancel()
	const with, without = "NFLOG", "packet sockets"
	var ways []way
	for _, name := range []string{with, without} {
		c, failed := r.ipv6Cluster()
		if failed != nil {
			return t, failed
		}
		defer c.closeWith(&err)
		if name == without {
			for _, n := range c.Nodes {
				if err := n.Do(func() error { return takeLogGroup(ctx) }); err != nil {
					return t, err
				}
			}
		}
		w, err := c.ipv6Way(ctx, name)
		if err != nil {
			return t, err
		}
		ways = append(ways, w)
	}
	all, err := compare(ctx, ways)
	if err != nil {
		return t, err
	}
	t.Columns = []column{{Name: with, Unit: "requests/s"}, {Name: without, Unit: "requests/s"}, {Name: "ratio", digits: 2}}
	t.Notes = []string{fmt.Sprintf("%d virtual IPs, of which the clients use one. Median of %d rounds of %v with %d connections.", ipv6Addresses, rounds, span, connections)}
	for _, keepalive := range []bool{true, false} {
		a, b := perSecond(all[keepalive][with]), perSecond(all[keepalive][without])
		t.Rows = append(t.Rows, row{Name: kindOf(keepalive), Values: []figure{figure(median(a)), figure(median(b)), ratio(a, b)}})
		for _, w := range ways {
			t.Notes = append(t.Notes, failureNotes(w.name, all[keepalive][w.name])...)
		}
	}
	return t, nil
}

func firstIPv6() netip.Addr { return netip.MustParseAddr("fd00:38::1000") }

// ipv6Cluster has a service for each of the virtual IPs. Its agents do not run yet.
func (r *environment) ipv6Cluster() (*cluster, error) {
	services, address := map[string]lab.Service{}, firstIPv6()
	for i := range ipv6Addresses {
		services[fmt.Sprint(service, i)] = lab.Service{
			Address: address.String() + "/64", Interface: "eth1", Hash: string(hashmode.SourceIPSourcePort), Ports: []string{"tcp/80"}, Buckets: buckets,
		}
		address = address.Next()
	}
	return r.clusterIn(lab.Options{Nodes: nodes, Clients: 1, Dir: r.dir, Lease: lease, Services: services})
}

// ipv6Way starts servers and agents, and waits until each node owns its share.
func (c *cluster) ipv6Way(ctx context.Context, name string) (w way, err error) {
	w = way{name: name, client: c.Clients[0], target: netip.AddrPortFrom(firstIPv6(), 80)}
	if w.from, err = w.client.OwnIPv6(c.Lab, connections); err != nil {
		return w, err
	}
	if _, err := c.serve(ctx); err != nil {
		return w, err
	}
	if err := c.StartAll(); err != nil {
		return w, err
	}
	return w, lab.Poll(ctx, formLimit, func() error {
		s, err := c.Nodes[0].API.Status(ctx)
		if err != nil {
			return err
		}
		return size{services: ipv6Addresses, buckets: buckets}.ready(s)
	})
}

// takeLogGroup binds the agent's NFLOG group in the current namespace until ctx ends.
func takeLogGroup(ctx context.Context) error {
	const config, command, bind = unix.NFNL_SUBSYS_ULOG<<8 | 1, 1, 1 // linux/netfilter/nfnetlink_log.h
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	request := conn.AppendAttribute(binary.BigEndian.AppendUint16([]byte{unix.AF_UNSPEC, 0}, spec.LogGroup), command, bind)
	_, err = c.Execute(netlink.Message{Header: netlink.Header{Type: config, Flags: netlink.Request | netlink.Acknowledge}, Data: request})
	return err
}
