package server

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// keysLast is how long an SSH server's keys are remembered. OpenSSH counts a second against a host for each handshake without
// a login, and locks it out if those add up. That would fail the health check.
const keysLast = 4 * time.Second

// seenKeys are the last answers of this node's SSH servers, by address.
type seenKeys struct {
	mu    sync.Mutex
	since time.Time
	keys  map[string]map[string]string
}

// hostKeys asks this node's SSH servers for the keys that the clients of each service would see.
func (s *Server) hostKeys(ctx context.Context) (all []netcheck.HostKeys) {
	st, seen := s.Store.State(), &s.seenKeys
	seen.mu.Lock()
	defer seen.mu.Unlock()
	if time.Since(seen.since) > keysLast {
		seen.since, seen.keys = time.Now(), map[string]map[string]string{}
	}
	for _, name := range st.ServiceNames() {
		if !st.Services[name].Allows(s.Node) {
			continue
		}
		for _, address := range sshServers(st.Services[name].Definition, st.Nodes[s.Node].Address()) {
			if _, known := seen.keys[address]; !known {
				seen.keys[address] = health.HostKeys(ctx, address)
			}
			if _, port, _ := net.SplitHostPort(address); len(seen.keys[address]) > 0 {
				all = append(all, netcheck.HostKeys{Service: name, Port: port, Keys: seen.keys[address], Since: st.Nodes[s.Node].Changed})
			}
		}
	}
	return all
}

// sshServers are the addresses of a service's SSH checks. Without one, it is port 22 if the service names that.
func sshServers(d cluster.Definition, own netip.Addr) (addresses []string) {
	for _, c := range readiness.CheckSpecs(d.Checks) {
		c = c.On(own)
		if c.Kind == "banner" && c.Target == "ssh" {
			addresses = append(addresses, net.JoinHostPort(cmp.Or(c.Server(), "127.0.0.1"), strings.TrimPrefix(c.ServerPort(), "tcp/")))
		}
	}
	if len(addresses) > 0 || !slices.Contains(d.Ports, "tcp/22") {
		return addresses
	}
	if d.OneActive() { // a standby lacks the virtual IP
		return []string{"127.0.0.1:22"}
	}
	return []string{net.JoinHostPort(d.Address.Addr().String(), "22")}
}
