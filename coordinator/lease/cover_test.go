package lease

import (
	"context"
	"testing"
	"testing/synctest"

	"earshot/coordinator/protocol"
)

// Each such request is an entry in the log, and the next grant would bring another.
func TestANodeThatMayNotServeAsksForNoRestartLeaseP33(t *testing.T) {
	for _, contested := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			u := newHolding(t)
			u.contested = contested
			u.answer = func(context.Context, protocol.Renewal) (protocol.Grant, error) {
				u.asked.Add(1)
				return protocol.Grant{Bound: 7}, nil
			}
			u.takeCover(t.Context())
			if asked := u.asked.Load() > 0; asked == contested {
				t.Errorf("beside a claim: %v, it has asked: %v", contested, asked)
			}
		})
	}
}
