package handshake

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
)

func TestWhenFailedHandshakesAreAWarningH10(t *testing.T) {
	clean := protocol.Handshakes{Sampled: 200}
	for name, c := range map[string]struct {
		every, hosts   int // one in so many of ten handshakes a second fails
		from, to       int // the seconds in which they do
		noRoute, isBan bool
		peers          protocol.Handshakes
		warns          bool
	}{
		"a quarter fails":          {every: 4, hosts: 5, from: 15, to: 30, peers: clean, warns: true},
		"as on the peers":          {every: 4, hosts: 5, from: 15, to: 30, peers: protocol.Handshakes{Sampled: 200, Failed: 20}},
		"a few do":                 {every: 30, hosts: 5, to: 30, peers: clean},
		"all do":                   {every: 1, hosts: 5, to: 30, peers: clean},
		"for a few seconds":        {every: 2, hosts: 5, from: 24, to: 30, peers: clean},
		"it is over":               {every: 2, hosts: 5, to: 15, peers: clean},
		"one host has a fault":     {every: 4, hosts: 1, to: 30, peers: clean},
		"or its network no route":  {every: 4, hosts: 1, to: 30, noRoute: true, peers: clean, warns: true},
		"nor have the peers one":   {every: 4, hosts: 1, to: 30, noRoute: true, isBan: true, peers: clean},
		"the peers stand by":       {every: 4, hosts: 5, to: 30},
		"and the route is missing": {every: 4, hosts: 5, to: 30, noRoute: true, warns: true},
	} {
		now := epoch.Add(tallyWindow)
		all := tally{peers: c.peers, peerHasRoute: !c.isBan, compared: now}
		for i := range 300 {
			failed := i%c.every == 0 && c.from <= i/10 && i/10 < c.to
			host := netip.AddrFrom4([4]byte{192, 0, 2, byte(i / c.every % c.hosts)})
			all.add(attempt{at: epoch.Add(time.Duration(i) * time.Second / 10), host: host, failed: failed, noRoute: failed && c.noRoute})
		}
		example, suspect := all.suspicion(now)
		assert.Equal(t, c.warns, suspect && all.isWorseThanPeers(now, example), name)
		all.forget(now.Add(tallyWindow))
		assert.Equal(t, []int{0, 300}, []int{all.sum().Sampled, all.total.Sampled}, name)
	}
}
