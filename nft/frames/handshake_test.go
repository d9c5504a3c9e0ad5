package frames

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func TestADenseTestHandshakeOutlastsLostSYNsH3(t *testing.T) {
	for _, c := range []struct {
		dense bool
		lost  int
		want  spec.Step
	}{
		{dense: false, lost: 2, want: spec.StepComplete},
		{dense: false, lost: 3, want: spec.StepNoReply},
		{dense: true, lost: 8, want: spec.StepComplete},
		{dense: true, lost: 9, want: spec.StepNoReply},
	} {
		client, server := nfttest.New(t), nfttest.New(t)
		nfttest.Veth(client, "eth1", server, "eth1")
		client.Address("eth1", "192.0.2.2/24")
		server.Address("eth1", "192.0.2.20/24")
		a := spec.Address{Addr: netip.MustParseAddr("192.0.2.20"), Interface: "eth1"}
		server.Do(func() {
			l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", ":80")
			require.NoError(t, err)
			t.Cleanup(func() { l.Close() })
			ifi, err := net.InterfaceByName("eth1")
			require.NoError(t, err)
			a.MAC = ifi.HardwareAddr
		})
		const loss = "table ip loss { chain in { type filter hook input priority 0; tcp dport 80 numgen inc mod 100 < %d drop; }; }"
		_, err := server.NFT(fmt.Sprintf(loss, c.lost), "-f", "-")
		require.NoError(t, err)

		step, err := NewTester(NewTaps(client.Conn())).TestHandshake(a, spec.HandshakeTest{From: 61000, Port: 80, Dense: c.dense})
		require.NoError(t, err)
		assert.Equal(t, c.want, step, "%+v", c)
	}
}
