package conntrack

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/internal/sockets"
	"earshot/nft/nfttest"
)

// One list has the connections of both families, each with its ends, and no socket that listens.
func TestSocketsOfBothFamilies(t *testing.T) {
	f := newTableFixture(t)
	want := map[tuple]bool{}
	for _, v6 := range []bool{false, true} {
		client := f.connect(v6).LocalAddr().(*net.TCPAddr).AddrPort()
		want[tuple{client: client, server: netip.AddrPortFrom(nfttest.NodeAddr(v6), 80)}] = v6
	}
	nfttest.Eventually(t, "both connections", func() bool {
		open, err := f.table.sockets(sockets.Open &^ sockets.HalfOpen)
		require.NoError(t, err)
		found := 0
		for _, s := range open {
			if _, ours := want[tupleByID(s)]; !ours {
				t.Errorf("a socket of %v", tupleByID(s))
			} else {
				found++
			}
		}
		return found == len(want)
	})
}
