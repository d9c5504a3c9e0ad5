package frames

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func TestAHurriedProbeDatesTheRepliesOfTheGatewayS22(t *testing.T) {
	node, router := nfttest.New(t), nfttest.New(t)
	nfttest.Veth(node, "eth1", router, "r1")
	node.Address("eth1", "192.0.2.2/24")
	node.Address("eth1", "192.0.2.20/32")
	node.Do(func() { require.NoError(t, netlink.RouteAdd(&netlink.Route{Gw: []byte{192, 0, 2, 1}})) })
	a := spec.Address{Addr: netip.MustParseAddr("192.0.2.20"), Interface: "eth1"}
	tester := NewTester(NewTaps(node.Conn()))
	defer tester.Unwatch(a)
	state, err := tester.Gateway(a)
	require.NoError(t, err)
	require.Equal(t, spec.GatewayPending, state)
	assert.Zero(t, tester.HurryGateways(), "the gateway has no address yet")

	router.Address("r1", "192.0.2.1/24")
	for range 2 { // only HurryGateways sends these requests
		since := time.Now()
		nfttest.Eventually(t, "a new request has a reply", func() bool { return tester.HurryGateways().After(since) })
	}
}
