package nft

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func trafficOf(t *testing.T, p *Plane, service string) spec.Traffic {
	t.Helper()
	all, err := p.Traffic()
	require.NoError(t, err)
	return all[service]
}

// besides returns the service and n more at other ports of its address. With more than three, the rules differ.
func besides(s spec.Service, n int) []spec.Service {
	all := []spec.Service{s}
	for i := range n {
		s.Name, s.Ports = "other"+string(rune('a'+i)), []spec.Port{{Protocol: spec.TCP, Number: uint16(1000 + i)}}
		all = append(all, s)
	}
	return all
}

func TestTrafficIsCounted(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		f := newPlaneFixture(t)
		p := f.plane()
		service := nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})
		target := netip.AddrPortFrom(service.Address, 80).String()
		var before spec.Traffic
		for round, others := range []int{0, 4} {
			leased(t, p, uint64(1+round), besides(service, others)...)
			if round == 0 {
				f.echo(target)
			}
			if got := trafficOf(t, p, service.Name); got.Connections != before.Connections || got.BytesOut < before.BytesOut {
				t.Errorf("new rules changed the sums from %+v to %+v", before, got)
			}
			for _, network := range []string{"tcp", "tcp", "udp"} {
				c := f.dial(network, target)
				for range 4 {
					require.NoError(t, talk(c))
				}
			}
			got := trafficOf(t, p, service.Name)
			if got.Connections != before.Connections+3 || got.PacketsIn < before.PacketsIn+12 || got.PacketsOut < before.PacketsOut+12 ||
				got.BytesIn <= 28*got.PacketsIn || got.BytesOut <= 28*got.PacketsOut {
				t.Errorf("3 connections with 12 requests changed the sums from %+v to %+v", before, got)
			}
			if other := trafficOf(t, p, "othera"); other != (spec.Traffic{}) {
				t.Errorf("a service without clients has %+v", other)
			}
			before = got
		}
	})
}

// A repeated SYN, a stray ACK and the clients of other nodes are no connections.
func TestOnlyServedConnectionsAreTraffic(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	service := nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11))
	leased(t, p, 1, service)
	f.echo(netip.AddrPortFrom(service.Address, 80).String())
	trafficOf(t, p, service.Name)
	o := f.Observer()
	for b := range all16().All() {
		client := nfttest.ClientOf(false, service.Hash, b, 0)
		o.Passed(nfttest.TCPTo80(client, nfttest.SYN))
		o.Passed(nfttest.TCPTo80(client, nfttest.SYN))
		o.Passed(nfttest.TCPTo80(nfttest.ClientOf(false, service.Hash, b, 1), nfttest.ACK))
	}
	if got := trafficOf(t, p, service.Name); got.Connections != 10 {
		t.Errorf("10 buckets take connections, and each got one: %+v", got)
	}
}
