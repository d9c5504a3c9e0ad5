package segment

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/readiness/handshake"
	"earshot/nft/spec"
)

func (f *routeFixture) Routed(from spec.Address, hosts []netip.Addr) ([]netip.Addr, error) {
	return f.RepliesBy(from, f.route.By, append([]netip.Addr{}, hosts...))
}

func TestASilentGatewayIsNeededOnlyByMostlyRoutedClientsS22(t *testing.T) {
	near, far := handshake.Host{Addr: nearHost, Admitted: true}, handshake.Host{Addr: farHost, Admitted: true}
	for name, c := range map[string]struct {
		state  spec.GatewayState
		hosts  []handshake.Host
		needed bool
	}{
		"routed clients":    {state: spec.GatewaySilent, hosts: []handshake.Host{near, far, far}, needed: true},
		"one routed client": {state: spec.GatewaySilent, hosts: []handshake.Host{near, near, far}},
		"routed strangers":  {state: spec.GatewaySilent, hosts: []handshake.Host{{Addr: farHost}}},
		"no client":         {state: spec.GatewaySilent},
		"it replies":        {state: spec.GatewayAnswers, hosts: []handshake.Host{far}},
	} {
		f := &routeFixture{sampled: c.hosts}
		m, began := New(Config{Network: f, Clients: f}), time.Now().Add(-time.Second)
		m.ProbeGateway(began)
		m.noteGateway(&path{addresses: []netip.Addr{{}}}, c.state, true)
		replied, silent, needed := m.ProbeGateway(began)
		assert.Equal(t, []bool{c.state == spec.GatewayAnswers, c.state == spec.GatewaySilent, c.needed}, []bool{replied, silent, needed}, name)
	}
}
