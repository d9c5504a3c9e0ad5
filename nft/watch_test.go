package nft

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// watch runs Watch until the test ends. The channel tells of changes. It returns when Watch
// listens.
func (f *planeFixture) watch(p *Plane) <-chan struct{} {
	f.T.Helper()
	changes := make(chan struct{}, 1000)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		err := p.Watch(ctx, func() {
			select {
			case changes <- struct{}{}:
			default:
			}
		})
		assert.NoError(f.T, err, "Watch")
	})
	f.T.Cleanup(func() { cancel(); running.Wait() })
	f.next(changes)
	return changes
}

// next waits for a change.
func (f *planeFixture) next(changes <-chan struct{}) {
	f.T.Helper()
	select {
	case <-changes:
	case <-time.After(time.Minute):
		f.T.Fatal("no change told in a minute")
	}
}

// Watch does not report our own transactions.
func TestWatchIgnoresOwnTransactions(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}))
	changes := f.watch(p)
	for i := range uint64(10) {
		require.NoError(t, p.Apply(spec.Ruleset{Index: 2 + i, Services: []spec.Service{nfttest.Web(false, hashmode.Range(0, hashmode.Bucket(i)), hashmode.Set{}, hashmode.Set{})}}))
		require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
	}
	require.NoError(t, p.Apply(spec.Ruleset{Index: 20, Services: []spec.Service{ownAll(), other()}}))
	f.change(func(c *nftables.Conn) {
		c.AddTable(&nftables.Table{Name: "theirs", Family: nftables.TableFamilyINet}) // not ours: not told
		c.AddChain(&nftables.Chain{Table: inet(), Name: "foreign"})
	})
	f.next(changes)
	select {
	case <-changes:
		t.Error("told twice of one foreign change")
	case <-time.After(50 * time.Millisecond):
	}
}
