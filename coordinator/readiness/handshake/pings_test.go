package handshake

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

var gatewayMAC = [6]byte{2, 0, 0, 0, 0, 1}

// changingGateway has one result for its first ping, and another for all later ones.
type changingGateway struct {
	Network
	first, later spec.Ping
	pings        int
}

func (g *changingGateway) PingGateway(spec.Address, spec.Ping) spec.Ping {
	g.pings++
	got := g.later
	if g.pings == 1 {
		got = g.first
	}
	got.Gateway = net.HardwareAddr(gatewayMAC[:])
	return got
}

func TestLostPingsAreASignH9(t *testing.T) {
	replied, lost := spec.Ping{Replied: true}, spec.Ping{Lost: true}
	for name, c := range map[string]struct {
		first, later      spec.Ping
		clients, deadPeer bool
		pings             int
		sign              bool
	}{
		"idle":                       {first: replied, later: replied, pings: 14},
		"busy":                       {first: replied, later: replied, clients: true, pings: 2},
		"the replies stop":           {first: replied, later: lost, pings: 66, sign: true},
		"they never came":            {first: lost, later: lost, pings: 2},
		"the gateway is dead":        {first: replied, pings: 14},
		"it begins to filter pings":  {first: replied, later: lost, clients: true, pings: 3},
		"a peer may have the router": {first: replied, later: lost, deadPeer: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			gateway := &changingGateway{first: c.first, later: c.later}
			a := &address{Addr: vip, Services: []spec.Service{{Name: "web"}}}
			m := New(Config{Network: gateway})
			m.state = &cluster.State{Nodes: map[string]cluster.Node{"b": {Failed: c.deadPeer}}}
			m.addresses = map[netip.Addr]*address{vip: a}
			m.followPings([]spec.Address{a.Address})
			sign := false
			for range 70 {
				now := <-time.After(time.Second)
				if c.clients {
					a.arrive(now, spec.Sighting{From: gatewayMAC})
				}
				m.mu.Lock()
				m.arrivalWarnings(now, false)
				m.mu.Unlock()
				m.work.Wait()
				sign = sign || len(m.Signs()) > 0
			}
			assert.Equal(t, c.sign, sign, name)
			assert.Equal(t, c.pings, gateway.pings, name)
		})
	}
}
