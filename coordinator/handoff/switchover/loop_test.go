package switchover

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// An agent starts without a lease, and learns within the stop delay that its service was removed.
func TestTheRoleOfARemovedServiceEndsAfterItsHookR1(t *testing.T) {
	withHook(t, "x", nil, func(f *hookFixture) {
		c := f.node
		delete(c.table.all, "db")
		f.applier.leaseLeft = 0
		var newest atomic.Pointer[cluster.State]
		newest.Store(c.Store.State())
		c.Newest = newest.Load
		ctx, cancel := context.WithCancel(f.t.Context())
		defer cancel()
		go func() { _ = c.Run(ctx) }()
		time.Sleep(500 * time.Millisecond)
		newest.Store(&cluster.State{})
		protocol.Signal(c.table.wake)
		time.Sleep(time.Millisecond)
		c.table.record(map[string]kernelState{}, applyInput{state: newest.Load()})
		time.Sleep(time.Minute)
		protocol.Signal(c.table.wake)
		synctest.Wait()
		assert.Equal(f.t, "[standby]", fmt.Sprint(f.runs))
		assert.Empty(f.t, c.table.snapshot())
	})
}

func (*fakeApplier) HasMap() bool { return false }
