package config

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"earshot/cmd/earshot/hint"
)

// peers reads the list of "host:port". It must not be empty: each node would form a
// cluster of its own, and all of them would answer.
func (v value) peers() []string {
	var peers []string
	for _, s := range v.list() {
		host, port, err := splitHostPort(s, DefaultPort)
		if err != nil {
			v.refuse("%v", err)
			return nil
		}
		peer := net.JoinHostPort(host, port)
		if slices.Contains(peers, peer) {
			v.refuse("%s is given twice", peer)
			return nil
		}
		peers = append(peers, peer)
	}
	if len(peers) == 0 {
		v.advise("list the listen addresses of all nodes, or of any member if the cluster runs; a cluster of one node lists its own", "missing")
	}
	return peers
}

// resolveTime limits the time for all names. A node that restarts must be back before its
// restart lease ends.
const resolveTime = 3 * time.Second

// ResolvePeers returns the addresses of peers that may be names. The node that asks
// has the name node and listens at listen. If a name cannot be looked up, the others are
// returned with the error: a member of a cluster needs no more.
func ResolvePeers(ctx context.Context, peers []string, node, listen string) ([]string, error) {
	self, err := netip.ParseAddrPort(listen)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTime)
	defer cancel()
	all := []string{}
	var missing error
	for _, peer := range peers {
		host, port, err := net.SplitHostPort(peer)
		if err != nil {
			return nil, fmt.Errorf("peers: %w", err)
		}
		number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
		if err != nil {
			return nil, fmt.Errorf("peers: %w", err)
		}
		addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			missing = hint.Add(fmt.Errorf("peers: %w", err), "write an address, or add the name to /etc/hosts")
			continue
		}
		addr := preferred(addrs)
		if addr.IsLoopback() && !self.Addr().IsLoopback() {
			// Debian's /etc/hosts has 127.0.1.1 for the host's own name. No node listens
			// there, and all would wait for it. Another node's name that leads there is a
			// fault: this node would form a cluster by itself.
			if !isOwnName(host, node) {
				return nil, hint.Add(fmt.Errorf("peers: %s is %s, which means this machine", host, addr),
					"correct /etc/hosts, or write the address of that node")
			}
			addr = self.Addr()
		}
		all = append(all, net.JoinHostPort(addr.String(), strconv.Itoa(number)))
	}
	return all, missing
}

// isOwnName reports whether a name in the peers means this node or its host.
func isOwnName(name, node string) bool {
	host, _ := os.Hostname()
	label := func(name string) string { first, _, _ := strings.Cut(name, "."); return first }
	return label(name) == label(node) || label(name) == label(host)
}

// preferred is the first IPv4 address, or else the first one: all nodes must choose the same.
func preferred(addrs []netip.Addr) netip.Addr {
	for _, a := range addrs {
		if a.Unmap().Is4() {
			return a.Unmap()
		}
	}
	return addrs[0]
}
