package lease

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/incarnation"
)

func TestARefusedNodeAsksAgainWithAHigherNumberV1(t *testing.T) {
	u := newHolding(t)
	u.answer = func(_ context.Context, r protocol.Renewal) (protocol.Grant, error) {
		if r.Process <= 1<<62 {
			return protocol.Grant{}, incarnation.Refusal(1 << 62)
		}
		return protocol.Grant{}, nil
	}
	for _, refused := range []bool{true, false} {
		u.news = make(chan struct{}, 1)
		_, err := u.ask(t.Context(), u.request(time.Now()))
		if (err != nil) != refused || (len(u.news) == 1) != refused {
			t.Errorf("%v, and %d requests follow; want a refusal: %v", err, len(u.news), refused)
		}
	}
}

func TestANodeThatLearnsOfAnotherLifeDoubtsItsMapV2(t *testing.T) {
	for name, take := range map[string]func(*holding, time.Time){
		"a grant":  func(u *holding, asked time.Time) { u.take(u.leaseOf(asked, protocol.Grant{})) },
		"promises": func(u *holding, asked time.Time) { _ = u.TakePromised(asked) },
	} {
		synctest.Test(t, func(t *testing.T) {
			u, before := newHolding(t), time.Now()
			u.Process.Pass(u.Process.Load())
			time.Sleep(time.Millisecond)
			take(u, before)
			if u.GoesOn() || u.request(time.Now()).GoesOn {
				t.Errorf("it goes on by %s for an earlier request", name)
			}
			take(u, time.Now())
			if !u.GoesOn() {
				t.Errorf("it does not go on by %s for a later request", name)
			}
		})
	}
}

func TestANodePassesOnlyTheRestartOfAnotherLifeV4(t *testing.T) {
	for _, own := range []bool{false, true} {
		u := newHolding(t)
		logged := u.Process.Load()
		r := u.complete(protocol.Renewal{KnownRestarts: []int64{logged}}, requestState{restarting: own})
		if (u.Process.Load() == logged) != own || len(r.KnownRestarts) != 1 {
			t.Errorf("own: %v; from %d to %d, and it knows %v", own, logged, u.Process.Load(), r.KnownRestarts)
		}
	}
}

func TestANodeNamesTheRestartThatItHasAskedForV4(t *testing.T) {
	u := newHolding(t)
	u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) { return protocol.Grant{}, nil }
	asked := u.Process.Load()
	err := u.restartLease(t.Context(), false)
	r := u.request(time.Now())
	if err != nil || r.Process <= asked || !slices.Contains(r.KnownRestarts, asked) {
		t.Errorf("asked as %d (%v), goes on as %d, and knows %v", asked, err, r.Process, r.KnownRestarts)
	}
}
