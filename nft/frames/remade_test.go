package frames

import (
	"context"
	"testing"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// remake deletes the node's interface, and makes another of the same name.
func remake(t *testing.T, node, client *nfttest.Namespace) {
	t.Helper()
	var err error
	node.Do(func() { err = netlink.LinkDel(&netlink.Veth{Name: "eth1"}) })
	require.NoError(t, err)
	nfttest.Veth(node, "eth1", client, "c1")
}

// The kernel tells only one read that the interface has gone.
func TestATapEndsWithItsInterfaceWhoeverReadsFirst(t *testing.T) {
	node, client := nfttest.New(t), nfttest.New(t)
	nfttest.Veth(node, "eth1", client, "c1")
	taps := NewTaps(node.Conn())
	one, err := taps.listen("eth1", unix.ETH_P_IP, forNetwork, tapFilter(false), func([]byte) {})
	require.NoError(t, err)
	defer taps.close(one)
	remake(t, node, client)
	taps.drain()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	one.Run(ctx)
	assert.NoError(t, ctx.Err(), "the tap stays on the deleted interface")
}

func TestClientsAreHeardOnAnInterfaceThatWasMadeAgain(t *testing.T) {
	vip := nfttest.SharedIP(false)
	a := spec.Address{Addr: vip, Interface: "eth1", MAC: spec.DefaultMAC(vip)}
	for name, watch := range map[string]func(*Tester) (bool, error){
		"WatchClients": func(tester *Tester) (bool, error) { return tester.WatchClients([]spec.Address{a}) },
		"Watch": func(tester *Tester) (bool, error) {
			got, err := tester.Watch(a)
			return got.Clients, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			node, client := nfttest.New(t), nfttest.New(t)
			nfttest.Veth(node, "eth1", client, "c1")
			tester := NewTester(NewTaps(node.Conn()), nil)
			defer tester.clients.close()
			defer tester.Unwatch(a)
			_, err := watch(tester)
			require.NoError(t, err)
			remake(t, node, client)
			sender, err := newProber(client.Conn(), spec.Address{Addr: vip, Interface: "c1"})
			require.NoError(t, err)
			defer sender.conn.Close()
			ping := rawsock.IPPacket(unix.IPPROTO_ICMP, nfttest.ClientAddr(false), vip, echoRequest(nfttest.ClientAddr(false), vip))
			nfttest.Eventually(t, "a client is heard", func() bool {
				_ = sender.send(a.MAC, ethernet.EtherTypeIPv4, ping) // the link may not be up yet
				heard, err := watch(tester)
				require.NoError(t, err)
				return heard
			})
		})
	}
}
