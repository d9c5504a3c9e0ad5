package iface

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/nfttest"
)

// The kernel avoids the IPv6 address for the node's own connections. Another node may have it, too,
// and packets may go to it as soon as it is there.
func TestIPv6Address(t *testing.T) {
	t.Parallel()
	for range 20 { // the kernel's worker is quick at times
		w := nfttest.NewTestbed(t)
		s := open(w, 0)
		putShared(t, s, true)
		routes, err := s.links.RouteGet(nfttest.SharedIP(true).AsSlice())
		require.NoError(t, err)
		require.Len(t, routes, 1)
		require.Equal(t, unix.RTN_LOCAL, routes[0].Type)
		all, err := s.list()
		require.NoError(t, err)
		found := false
		for _, a := range all {
			if a.ip != nfttest.SharedIP(true) {
				continue
			}
			found = true
			const want = unix.IFA_F_NODAD | unix.IFA_F_DEPRECATED | unix.IFA_F_NOPREFIXROUTE
			if ones, _ := a.Mask.Size(); ones != 128 || a.Flags != want || !a.shared() {
				t.Fatalf("address %v, flags %x, shared %v", a, a.Flags, a.shared())
			}
		}
		require.True(t, found, "no address")
	}
}
