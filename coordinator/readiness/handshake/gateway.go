package handshake

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/leader/role"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/supervisor"
	"earshot/nft/spec"
)

// Behind a switch port that drops all frames from the virtual IP, the node may see neither clients nor ARP requests. So
// the active node probes the gateway from that address (H7). A standby must not: it would attract the clients.

// A gatewayProber is a Network that can probe the gateway from the virtual IP. That takes up to 1.2 s.
type gatewayProber interface {
	GatewayIgnores(a spec.Address, gateway netip.Addr, active func() bool) (bool, error)
}

const (
	// gatewayAgain is the time between two tests of an address. gatewaySoon replaces it after a failed test.
	gatewayAgain, gatewaySoon = time.Minute, 3 * time.Second
	// gatewayGap is the least time between any two tests, because switches limit ARP.
	gatewayGap = time.Second
	// minIgnored is how many tests in a row must fail. A platform may need a moment to follow a move.
	minIgnored = 3
)

// gatewayTests is the record of one address's tests, since this node has become active.
type gatewayTests struct {
	due     time.Time
	ignored int // in a row
	gateway netip.Addr
}

// note records the gateway that has ignored the address, or the zero Addr.
func (g *gatewayTests) note(now time.Time, ignorer netip.Addr) {
	if !ignorer.IsValid() {
		*g = gatewayTests{due: now.Add(gatewayAgain)}
		return
	}
	*g = gatewayTests{due: now.Add(gatewaySoon), ignored: g.ignored + 1, gateway: ignorer}
}

// activeAddresses are the addresses for which this node is the only active node. The caller holds the lock.
func (m *Monitor) activeAddresses() []*address {
	all := slices.SortedFunc(maps.Values(m.addresses), func(a, b *address) int { return a.Addr.Compare(b.Addr) })
	return slices.DeleteFunc(all, func(a *address) bool { return !a.Single() || a.standsBy })
}

// testGatewayIfDue starts the test that has been due for the longest time. The caller holds the lock.
func (m *Monitor) testGatewayIfDue(now time.Time) {
	_, able := m.Network.(gatewayProber)
	if !able || now.Sub(m.gatewayTested) < gatewayGap {
		return
	}
	due := slices.DeleteFunc(m.activeAddresses(), func(a *address) bool { return now.Before(a.tests.due) })
	if len(due) == 0 {
		return
	}
	a := slices.MinFunc(due, func(a, b *address) int { return a.tests.due.Compare(b.tests.due) })
	m.gatewayTested = now
	a.tests.due = now.Add(gatewayAgain)
	m.work.Go(func() {
		_ = supervisor.Do(Part, func() { m.testGateway(a) })
	})
}

// testGateway makes one test. The result names the gateway only if the gateway ignores the address.
func (m *Monitor) testGateway(a *address) netcheck.IgnoredAddress {
	m.mu.Lock()
	at := a.Address
	m.mu.Unlock()
	ignorer := m.ignoringGateway(at)
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	a.tests.note(now, ignorer)
	return netcheck.IgnoredAddress{Service: at.Services[0].Name, Address: at.Addr, Gateway: ignorer, ClientsCome: a.hasClients(now)}
}

func (m *Monitor) ignoringGateway(at spec.Address) netip.Addr {
	prober, able := m.Network.(gatewayProber)
	gateway := m.Network.GatewayOf(at)
	if !able || !gateway.IsValid() {
		return netip.Addr{}
	}
	isActive := func() bool { return role.ActiveNode(m.State(), at.Services[0].Name) == m.Node && m.HasLease() }
	ignores, err := prober.GatewayIgnores(at, gateway, isActive)
	if err != nil {
		m.Log.Debug("cannot test the gateway from the virtual IP", "address", at.Addr, "error", err)
	}
	if !ignores {
		return netip.Addr{}
	}
	return gateway
}

// TestGateways makes the test at once, for each address for which this node is the only active node. only may
// limit it to some of them.
func (m *Monitor) TestGateways(ctx context.Context, only ...netip.Addr) (ignored []netcheck.IgnoredAddress) {
	m.follow()
	byService := map[string]*address{}
	m.mu.Lock()
	for _, a := range m.activeAddresses() {
		if len(only) == 0 || slices.Contains(only, a.Addr) {
			byService[a.Services[0].Name] = a
		}
	}
	m.mu.Unlock()
	test := func(service string) (netcheck.IgnoredAddress, error) { return m.testGateway(byService[service]), nil }
	for _, reply := range protocol.AskAll(ctx, slices.Sorted(maps.Keys(byService)), test) {
		if reply.Answer.Gateway.IsValid() {
			ignored = append(ignored, reply.Answer)
		}
	}
	return ignored
}

func (a *address) hasClients(now time.Time) bool { return now.Sub(a.lastArrival()) < longestQuiet }

func (a *address) ignoredWarning(now time.Time) warning.Warning {
	w := warning.Unresolved.Of(a.Addr.String(), "the gateway %s answers this node, but not %s: %s", a.tests.gateway, a.Addr, netcheck.AllowAddress(a.Addr))
	if a.hasClients(now) { // the clients may have another way
		w.Severity, w.Clients = warning.Warn, warning.MaybeClients
	}
	return w
}
