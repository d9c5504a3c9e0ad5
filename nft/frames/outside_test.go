package frames

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Each node probes a virtual IP for conflicts every 15 s. That must not draw a role while no client reaches any node.
func TestAStandbyTakesNoProbeForAClientG3(t *testing.T) {
	probe := func(p prober, _ netip.Addr) error { return p.probe() }
	for name, c := range map[string]struct {
		v6     bool
		send   func(p prober, from netip.Addr) error
		client bool
	}{
		"a request":           {send: prober.request, client: true},
		"an unpadded request": {send: sendUnpaddedRequest, client: true},
		"a probe":             {send: probe},
		"an agent's request": {send: func(p prober, from netip.Addr) error {
			p.marked = true
			return p.request(from)
		}},
		"a solicitation":              {v6: true, send: prober.request, client: true},
		"a solicitation from nobody":  {v6: true, send: probe},
		"a solicitation to all hosts": {v6: true, send: prober.solicitAll},
	} {
		t.Run(name, func(t *testing.T) {
			vip, from := nfttest.SharedIP(c.v6), nfttest.ClientAddr(c.v6)
			a := spec.Address{Addr: vip, Interface: "eth1", MAC: spec.DefaultMAC(vip), Services: []spec.Service{{Single: true}}}
			node, client := nfttest.New(t), nfttest.New(t)
			nfttest.Veth(node, "eth1", client, "c1")
			tester := NewTester(NewTaps(node.Conn()), nil)
			defer tester.Unwatch(a)
			heard := func() bool {
				got, err := tester.Watch(a)
				require.NoError(t, err)
				return got.Clients
			}
			sender, err := newProber(client.Conn(), spec.Address{Addr: vip, Interface: "c1"})
			require.NoError(t, err)
			defer sender.conn.Close()
			nfttest.Eventually(t, "the link passes a request", func() bool {
				_ = sender.request(from) // the link may not be up yet
				return heard()
			})
			nfttest.Eventually(t, "silence", func() bool { return !heard() })

			require.NoError(t, c.send(sender, from))
			if c.client {
				nfttest.Eventually(t, "a client is heard", heard)
				return
			}
			assert.False(t, heard(), "a client is heard") // a veth delivers during the send
		})
	}
}

// sendUnpaddedRequest asks as a guest does whose frames pass no physical port. They end before the place of the mark.
func sendUnpaddedRequest(p prober, from netip.Addr) error {
	message, err := arp.NewPacket(arp.OperationRequest, p.ifi.HardwareAddr, from, ethernet.Broadcast, p.Addr)
	if err != nil {
		return err
	}
	payload, err := message.MarshalBinary()
	if err != nil {
		return err
	}
	frame := slices.Concat(ethernet.Broadcast, p.ifi.HardwareAddr, []byte{0x08, 0x06}, payload)
	_, err = p.conn.WriteTo(frame, &packet.Addr{HardwareAddr: ethernet.Broadcast})
	return err
}
