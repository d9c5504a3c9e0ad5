package handshake

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
)

// ignoringGateway ignores the first tests.
type ignoringGateway struct {
	Network
	ignores, tests int
}

func (*ignoringGateway) GatewayOf(spec.Address) netip.Addr { return client(1, 0).Addr() }

func (g *ignoringGateway) GatewayIgnores(spec.Address, netip.Addr, func() bool) (bool, error) {
	g.tests++
	return g.tests <= g.ignores, nil
}

func TestOnlyTheActiveNodeTestsTheGatewayH7(t *testing.T) {
	for name, c := range map[string]struct {
		ignores, tests           int
		standsBy, blind, clients bool
		want                     warning.Severity
	}{
		"healthy":      {tests: 1},
		"a slow move":  {ignores: 2, tests: 3},
		"filtered":     {ignores: 99, tests: 10, want: warning.Critical},
		"clients come": {ignores: 99, tests: 10, clients: true, want: warning.Warn},
		"a standby":    {ignores: 99, standsBy: true},
		"no lease":     {ignores: 99, blind: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			gateway := &ignoringGateway{ignores: c.ignores}
			a := &address{Addr: vip, Services: []spec.Service{{Name: "web", Single: true}}, standsBy: c.standsBy}
			m := New(Config{Network: gateway})
			m.addresses = map[netip.Addr]*address{vip: a}
			var got warning.Severity
			for range 30 {
				now := <-time.After(time.Second)
				if c.clients {
					a.arrive(now, spec.Sighting{})
				}
				m.mu.Lock()
				for _, w := range m.arrivalWarnings(now, c.blind) {
					got = w.Severity
				}
				m.mu.Unlock()
				m.work.Wait()
			}
			if got != c.want || gateway.tests != c.tests {
				t.Errorf("%s: the severity is %q after %d tests", name, got, gateway.tests)
			}
		})
	}
}
