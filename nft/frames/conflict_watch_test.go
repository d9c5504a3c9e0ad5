package frames

import (
	"context"
	"log/slog"
	"net"
	"os"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// fakeAddresses are the addresses of a node.
type fakeAddresses []spec.Address

func (a fakeAddresses) Wanted() []spec.Address { return a }

func TestMain(m *testing.M) { os.Exit(nfttest.Main(m)) }

// Nodes answer with the cluster MAC. A node whose rules are being repaired answers with its own
// MAC, but only once.
func TestNodesAreNoConflict(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewTestbed(t)
		vip := spec.Address{Addr: nfttest.SharedIP(v6), Interface: "eth1", MAC: spec.DefaultMAC(nfttest.SharedIP(v6))}
		watcher := NewConflictWatcher(NewTaps(w.Node.Conn()), fakeAddresses{vip}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { watcher.Run(ctx) })
		defer running.Wait()
		defer cancel()
		client := w.Client.Conn()
		nfttest.Eventually(t, "the client heard once", func() bool {
			for _, mac := range []net.HardwareAddr{vip.MAC, w.ClientMAC} {
				require.NoError(t, Announce(client, []spec.Service{{Address: vip.Addr, Interface: "c1", MAC: mac}}))
			}
			watcher.mu.Lock()
			defer watcher.mu.Unlock()
			return len(watcher.seen) == 1
		})
		assert.Empty(t, watcher.Conflicts(), "conflicts")
	})
}
