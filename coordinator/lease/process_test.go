package lease

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol"
	"earshot/raftstore/incarnation"
)

func TestARefusedNodeAsksAgainWithAHigherNumberV1(t *testing.T) {
	f := newHolderFixture(t)
	f.answer = func(_ context.Context, r protocol.Renewal) (protocol.Grant, error) {
		if r.Process <= 1<<62 {
			return protocol.Grant{}, incarnation.Refusal(1 << 62)
		}
		return protocol.Grant{}, nil
	}
	for _, refused := range []bool{true, false} {
		f.news = make(chan struct{}, 1)
		_, err := f.ask(t.Context(), f.request(time.Now()))
		if (err != nil) != refused || (len(f.news) == 1) != refused {
			t.Errorf("%v, and %d requests follow; want a refusal: %v", err, len(f.news), refused)
		}
	}
}

func TestProcessNumberJumpInvalidatesMapV2(t *testing.T) {
	for name, take := range map[string]func(*holderFixture, time.Time){
		"a grant":  func(f *holderFixture, asked time.Time) { f.take(f.leaseOf(asked, protocol.Grant{})) },
		"promises": func(f *holderFixture, asked time.Time) { _ = f.TakePromised(asked) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f, before := newHolderFixture(t), time.Now()
			f.Process.Pass(f.Process.Load())
			time.Sleep(time.Millisecond)
			take(f, before)
			assert.False(t, f.GoesOn(), "%s for an earlier request", name)
			assert.False(t, f.request(time.Now()).GoesOn, "the next request, after %s", name)
			take(f, time.Now())
			assert.True(t, f.GoesOn(), "it does not go on by %s for a later request", name)
		})
	}
}

func TestGrantFromBeforeAProcessNumberJumpStartsNoLeaseV2(t *testing.T) {
	withHolder(t, "the grant has waited for a peer's claim", func(t *testing.T, f *holderFixture) {
		f.contested = true
		f.take(f.leaseOf(time.Now(), protocol.Grant{}))
		f.until(moment)
		f.Process.Pass(f.Process.Load())
		f.contested = false
		f.MapApplied(f.applied)
		assert.Zero(t, f.kernelLeft(), "the lease by the earlier request")

		f.until(2 * moment)
		f.take(f.leaseOf(time.Now(), protocol.Grant{}))
		assert.Positive(t, f.kernelLeft(), "the lease by a later request")
	})
	withHolder(t, "the node has no lease beside a clone", func(t *testing.T, f *holderFixture) {
		asked := time.Now()
		f.until(moment)
		f.Process.Pass(f.Process.Load())
		f.take(f.leaseOf(asked, protocol.Grant{}))
		assert.Zero(t, f.kernelLeft(), "the lease by the earlier request")
		assert.Len(t, f.news, 1, "requests that go out at once")
	})
	withHolder(t, "the node serves beside a clone", func(t *testing.T, f *holderFixture) {
		f.take(f.leaseOf(time.Now(), protocol.Grant{}))
		end := f.kernelEnd()
		f.until(moment)
		asked := time.Now()
		f.until(2 * moment)
		f.Process.Pass(f.Process.Load())
		f.take(f.leaseOf(asked, protocol.Grant{}))
		assert.Equal(t, end+moment, f.kernelEnd(), "the end of the renewed lease")
	})
}

func TestProcessNumberJumpsOnlyPastForeignRestartV4(t *testing.T) {
	for _, own := range []bool{false, true} {
		f := newHolderFixture(t)
		logged := f.Process.Load()
		r := f.complete(protocol.Renewal{KnownRestarts: []int64{logged}}, requestState{restarting: own})
		if (f.Process.Load() == logged) != own || len(r.KnownRestarts) != 1 {
			t.Errorf("own: %v; from %d to %d, and it knows %v", own, logged, f.Process.Load(), r.KnownRestarts)
		}
	}
}

func TestANodeNamesTheRestartThatItHasAskedForV4(t *testing.T) {
	f := newHolderFixture(t)
	f.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{}, nil }
	asked := f.Process.Load()
	err := f.restartLease(t.Context(), false)
	r := f.request(time.Now())
	if err != nil || r.Process <= asked || !slices.Contains(r.KnownRestarts, asked) {
		t.Errorf("asked as %d (%v), goes on as %d, and knows %v", asked, err, r.Process, r.KnownRestarts)
	}
}
