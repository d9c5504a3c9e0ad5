package iface

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func TestMain(m *testing.M) { os.Exit(nfttest.Main(m)) }

// open returns the virtual IPs of the node, which stay for half a minute longer than the
// lease.
func open(w *nfttest.Testbed, lease time.Duration) *Addresses {
	w.T.Helper()
	var s *Addresses
	w.Node.Do(func() {
		ns, err := conn.CurrentNamespace()
		require.NoError(w.T, err)
		links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		require.NoError(w.T, err)
		s = New(slog.New(slog.NewTextHandler(w.T.Output(), nil)), ns, links, lease)
		w.T.Cleanup(func() { links.Close(); ns.Close() })
	})
	return s
}

// putShared gives the node the virtual IP.
func putShared(t *testing.T, s *Addresses, v6 bool) {
	t.Helper()
	none := hashmode.Set{}
	all, err := spec.Addresses([]spec.Service{nfttest.Web(v6, none, none, none)})
	require.NoError(t, err)
	if added, failed, err := s.Put(all); added != 1 || len(failed) > 0 || err != nil {
		t.Fatalf("%d added, %v, %v", added, failed, err)
	}
}

// life reads for how many seconds the virtual IP stays; zero if it is not there.
func life(w *nfttest.Testbed, v6 bool) (seconds int) {
	w.Node.Do(func() {
		all, err := netlink.AddrList(nil, unix.AF_UNSPEC)
		require.NoError(w.T, err)
		for _, a := range all {
			if a.IP.Equal(nfttest.SharedIP(v6).AsSlice()) {
				seconds = a.ValidLft
			}
		}
	})
	return seconds
}

// Where no agent renews the virtual IP, it goes by itself. Otherwise the node would answer
// every client once somebody has flushed the rules.
func TestAnAddressThatNobodyRenewsGoes(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewTestbed(t)
		s := open(w, 0)
		s.life = time.Second
		putShared(t, s, v6)
		require.NotZero(t, life(w, v6), "no address")
		nfttest.Eventually(t, "the address is gone", func() bool { return life(w, v6) == 0 })
	})
}

// An address that is there already, perhaps from an agent of another version, is renewed.
func TestWatchRenewsAddresses(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewTestbed(t)
		s := open(w, time.Minute)
		putShared(t, s, v6)
		if left := life(w, v6); left < 80 || left > 90 {
			t.Fatalf("it stays for %d s, want half a minute more than the lease", left)
		}
		s.life = time.Hour
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); s.Renew(ctx) }()
		nfttest.Eventually(t, "the address is renewed", func() bool { return life(w, v6) > 3500 })
		cancel()
		<-ended
	})
}

// Agents that restart again and again end before their first periodic renewal.
func TestANewProcessRenewsTheAddressesThatItFinds(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewTestbed(t)
		putShared(t, open(w, 0), v6)
		none := hashmode.Set{}
		all, err := spec.Addresses([]spec.Service{nfttest.Web(v6, none, none, none)})
		require.NoError(t, err)
		_, _, err = open(w, time.Hour).Put(all)
		require.NoError(t, err)
		if left := life(w, v6); left < 3500 {
			t.Errorf("it stays for %d s, as the last process left it", left)
		}
	})
}
