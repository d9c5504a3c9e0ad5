package nft

import (
	"errors"
	"math"
	"net/netip"
	"time"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// This file has what the agent needs to watch its clients' handshakes.

// Sightings, Questions, GatewayOf, TestClient and TestHandshake forward to [frames.Tester].
func (t Network) Sightings() []spec.Sighting { return t.frames.Sightings() }

func (t Network) Questions() []spec.Question { return t.frames.Questions() }

func (t Network) GatewayOf(a spec.Address) netip.Addr { return t.frames.GatewayOf(a) }

func (t Network) TestClient(a spec.Address) (spec.TestClient, error) {
	return t.frames.TestClient(a)
}

func (t Network) TestHandshake(a spec.Address, test spec.HandshakeTest) (spec.Step, error) {
	return t.frames.TestHandshake(a, test)
}

// SendTestDatagram and TestDatagramPassed forward to [frames.Tester].
func (t Network) SendTestDatagram(a spec.Address, test spec.HandshakeTest) error {
	return t.frames.SendTestDatagram(a, test)
}

func (t Network) TestDatagramPassed(a spec.Address, client netip.AddrPort) (bool, error) {
	return t.frames.TestDatagramPassed(a, client)
}

// ExpectHandshake lets this node accept one test handshake from a peer.
func (t Network) ExpectHandshake(a spec.Address, client netip.AddrPort) error {
	return errors.Join(t.frames.Resolve(a, client.Addr()), t.plane.tables.ExpectHandshake(client))
}

// Steps reports how far the handshakes of flows have got. See [conntrack.Table.Steps].
func (t Network) Steps(flows []spec.Flow) ([]spec.Step, error) { return t.plane.flows.Steps(flows) }

// Listening returns the TCP ports on which a server listens at an address, each with the number of connections that it
// has not accepted yet.
func (t Network) Listening(addr netip.Addr) (queued map[uint16]int, err error) {
	queued = map[uint16]int{}
	err = t.plane.ns.Do(func() error {
		all, err := sockets.Listeners("tcp", 0)
		for _, l := range all {
			if l.Takes(addr) {
				queued[l.Address.Port()] += int(l.Queued)
			}
		}
		return err
	})
	return queued, err
}

// HalfOpen reports that a server of this machine still waits for the client's ACK.
func (t Network) HalfOpen(f spec.Flow) (waits bool) {
	_ = t.plane.ns.Do(func() error { // in doubt the client is served
		waits = sockets.StateOf(f.Server, f.Client) == sockets.HalfOpen
		return nil
	})
	return waits
}

// OpenConnections returns the hosts that are connected to a server of this machine, and how long ago each has
// acknowledged data.
func (t Network) OpenConnections(server netip.AddrPort) map[netip.Addr]time.Duration {
	hosts := map[netip.Addr]time.Duration{}
	_ = t.plane.ns.Do(func() error { // without sock_diag, only handshakes count
		return sockets.Query{States: sockets.Established, Port: server.Port(), Data: true}.Each(func(c sockets.Connection) {
			host, idle := c.Peer.Addr(), c.Data.SinceOut
			if c.Unsent > 0 { // what it sends may be lost
				idle = math.MaxInt64
			}
			if least, known := hosts[host]; c.Local == server && host != server.Addr() && (!known || idle < least) {
				hosts[host] = idle
			}
		})
	})
	return hosts
}

// GatewayIgnores reports whether a gateway ignores the virtual IP. See [frames.Tester.GatewayIgnores].
func (t Network) GatewayIgnores(a spec.Address, gateway netip.Addr, active func() bool) (bool, error) {
	return t.frames.GatewayIgnores(a, gateway, active)
}

// PingGateway pings the default gateway from a virtual IP. See [frames.Tester.PingGateway].
func (t Network) PingGateway(a spec.Address, last spec.Ping) spec.Ping {
	return t.frames.PingGateway(a, t.GatewayOf(a), last)
}

// RefusesClusterMAC reports whether a host ignores ARP from the cluster MAC.
func (t Network) RefusesClusterMAC(a spec.Address, host netip.Addr) (bool, error) {
	return t.frames.RefusesClusterMAC(a, host)
}
