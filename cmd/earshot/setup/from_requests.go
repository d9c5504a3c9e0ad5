package setup

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/host/units"
	"earshot/coordinator/readiness/health"
	"earshot/internal/sockets"
)

// A server may work only on the machine that gets all packets for the virtual IP, as a proxy does that connects to its
// backends from there. A check on loopback does not show that.

const noSource = "a virtual IP of several nodes is no source address, because most replies reach another node"

// askMaster returns, by service, the requests that the masters answer at the addresses that this machine will get.
func (mig migration) askMaster(ctx context.Context) map[string][]health.Spec {
	var asking sync.WaitGroup
	var mu sync.Mutex
	answered := map[string][]health.Spec{}
	for _, d := range mig.cfg.Services {
		if !slices.Contains(mig.awaited(), d.Address.Addr()) || !d.Allows(mig.Node) {
			continue
		}
		ports, _ := singlePorts(d.Ports)
		for _, s := range findServers(ports) {
			p := protocolOf(s, d.Address.Addr())
			if p.name == "" || p.any.RisksLockout() {
				continue
			}
			asking.Go(func() {
				request, err := firstThatPasses(ctx, p.checks)
				// If a check sends that request, the master's command can say why it has failed.
				isChecked := slices.ContainsFunc(mig.cfg.Checks[d.Name], func(c health.Spec) bool { return c.Kind == request.Kind && c.Target == request.Target })
				if err == nil && !isChecked {
					mu.Lock()
					defer mu.Unlock()
					answered[d.Name] = append(answered[d.Name], request)
				}
			})
		}
	}
	asking.Wait()
	return answered
}

// repeatRequests asks this machine's own servers the same, when it has the addresses and no client yet.
func (c changeover) repeatRequests(ctx context.Context) error {
	for _, d := range c.cfg.Services {
		if len(c.answered[d.Name]) > 0 {
			awaitListeners(ctx, d)
		}
		for _, request := range c.answered[d.Name] {
			if try(ctx, request) == nil {
				continue
			}
			if err := request.TryAt(ctx, health.Service{}, nil); err != nil {
				return hint.Add(fmt.Errorf("%s cannot serve %s, unlike the machine that had its address: %w", c.Node, d.Name, err),
					"repair the server here. If it connects from the virtual IP, as nginx with `proxy_bind` does, remove that, or add active=one on the master: "+noSource)
			}
		}
	}
	return nil
}

// connectsFrom are TODOs for the hosts to which a program has connected from a virtual IP that all nodes will get.
func (l listening) connectsFrom(vip netip.Addr) (todo []string) {
	hosts := map[netip.AddrPort]bool{}
	_ = sockets.Query{States: sockets.Established | sockets.TimeWait}.Each(func(c sockets.Connection) { // the test on the backups follows
		// A check connects to the virtual IP from there, and its socket may outlast the address.
		if c.Local.Addr() == vip && c.Peer.Addr() != vip && c.Local.Port() >= firstDynamicPort && !l.hasListener(c.Local.Port()) {
			hosts[c.Peer] = true
		}
	})
	for _, host := range slices.SortedFunc(maps.Keys(hosts), netip.AddrPort.Compare) {
		if !isLocal(host.Addr()) && sourceFor(host) != vip { // the kernel's own choice will be the node's address
			return []string{fmt.Sprintf("a program connects from %s to %s, but %s: remove that from its config, or add active=one to this command", vip, host, noSource)}
		}
	}
	return nil
}

func (l listening) hasListener(port uint16) bool {
	return slices.ContainsFunc(l.sockets, func(s units.Socket) bool { return s.Protocol == "tcp" && s.Address.Port() == port })
}

// sourceFor is the address that the kernel chooses for a connection. It sends nothing.
func sourceFor(host netip.AddrPort) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(host))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
