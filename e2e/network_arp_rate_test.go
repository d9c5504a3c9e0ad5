package e2e

import (
	"bytes"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/mdlayher/ethernet"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

// arpsSent counts the ARP packets that leave a node in some time.
func arpsSent(t *testing.T, n *lab.Node, length time.Duration) (count int) {
	t.Helper()
	var conn *packet.Conn
	err := n.Do(func() error {
		ifi, err := net.InterfaceByName(n.Port.Device)
		if err == nil {
			conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ALL, nil)
		}
		return err
	})
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(length)))
	for buf := make([]byte, 2048); ; {
		size, _, err := conn.ReadFrom(buf)
		if err != nil {
			return count
		}
		var f ethernet.Frame
		if f.UnmarshalBinary(buf[:size]) == nil && f.EtherType == ethernet.EtherTypeARP && bytes.Equal(f.Source, n.Port.MAC) {
			count++
		}
	}
}

// Switches with ARP inspection shut a port down at some 15 ARP packets a second. That must not happen
// to the last node.
func TestASurvivorSendsFewARPPackets(t *testing.T) {
	t.Parallel()
	const addresses, seconds, limit = 10, 3, 10
	services := map[string]lab.Service{}
	for i := range addresses {
		s := web("sourceip", "tcp/80")
		s.Address, s.Buckets = fmt.Sprintf("192.168.56.%d/24", 20+i), 16
		services[fmt.Sprint("web", i)] = s
	}
	l := newCluster(t, lab.Options{Nodes: 2, Services: services})
	singleVote(t, l)
	armed(t, l)
	voter, survivor := leaderOf(t, l)
	losesPower(t, l, voter)
	survives(t, survivor)
	// The gratuitous ARP of the takeover may still be leaving.
	lab.Eventually(t, moveLimit, "fewer than 10 ARP packets a second", func() error {
		sent := arpsSent(t, survivor, seconds*time.Second)
		t.Logf("%d ARP packets in %d s", sent, seconds)
		if sent == 0 || sent >= limit*seconds {
			return fmt.Errorf("%d in %d s", sent, seconds)
		}
		return nil
	})
}
