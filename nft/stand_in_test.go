package nft

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/sysctl"
)

// keepalived's use_vmac sets arp_ignore. Without a reply, a backup would take the address for an orphan.
func TestAStandInAnswersDespiteARPIgnore(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	vip := nfttest.SharedIP(false)
	holder := func() (mac net.HardwareAddr) {
		w.Client.Do(func() {
			var err error
			mac, err = WhoHas("c1", vip)
			require.NoError(t, err)
		})
		return mac
	}
	var s *StandIn
	w.Node.Do(func() {
		err := sysctl.Write("net/ipv4/conf/eth1/arp_ignore", 1)
		require.NoError(t, err)
		s, err = NewStandIn("eth1", vip, time.Minute)
		require.NoError(t, err)
	})
	nfttest.Eventually(t, "the node's MAC", func() bool { return bytes.Equal(holder(), w.NodeMAC) })
	require.NoError(t, s.Close())
	if mac := holder(); mac != nil {
		t.Errorf("%s answers after the close", mac)
	}
}
