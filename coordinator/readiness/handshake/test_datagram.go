package handshake

import (
	"context"
	"net/netip"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// The test of a UDP port needs no reply: the node under test sees whether the datagram passes its firewall (rule H6).

// A node looks for a test datagram datagramLooks times. The datagram may be slower than the peer's answer.
const datagramLooks, datagramPause = 6, 50 * time.Millisecond

// SendDatagram implements DatagramPath.
func (m *Monitor) SendDatagram(_ context.Context, q TestRequest) (struct{}, error) {
	a, has := m.address(q.Address)
	if !has {
		return struct{}{}, errNoAddress
	}
	return struct{}{}, m.Network.SendTestDatagram(a, q.HandshakeTest)
}

func (m *Monitor) testDatagram(ctx context.Context, a spec.Address, peer cluster.Node, from netip.AddrPort, test spec.HandshakeTest) (spec.Step, error) {
	_, err := m.Network.TestDatagramPassed(a, from) // forgets an earlier test from this port
	if err != nil {
		return "", err
	}
	err = m.Peers.Call(ctx, peer.Listen, DatagramPath, TestRequest{a.Addr, test}, &struct{}{})
	if err != nil {
		return "", err
	}
	for range datagramLooks {
		passed, err := m.Network.TestDatagramPassed(a, from)
		if err != nil {
			return "", err
		}
		if passed {
			return spec.StepComplete, nil
		}
		protocol.Pause(ctx, datagramPause)
	}
	return spec.StepDropped, ctx.Err()
}
