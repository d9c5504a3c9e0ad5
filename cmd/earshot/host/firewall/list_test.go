package firewall

import (
	"context"
	"errors"
	"testing"
	"time"
)

// A burst of changes must not end a listing that is only slow.
func TestListingIsAbortedOnlyByContinuousChanges(t *testing.T) {
	const beforeTheEnd = 11
	generations := []uint32{1, 2, 3, 4, 900, 900, 901, 902, 903, 904, 905, 906}
	eachSecond := make(chan time.Time)
	close(eachSecond)
	asked := 0
	restless := staysRestless(t.Context(), eachSecond, func() uint32 {
		asked++
		return generations[asked-1]
	})
	if !restless || asked != beforeTheEnd {
		t.Errorf("restless is %v after the generations %v, want true after %v", restless, generations[:asked], generations[:beforeTheEnd])
	}
}

// Otherwise the agent would take the missing rules for an open firewall.
func TestAReadingThatRunsOutOfTimeIsUnlisted(t *testing.T) {
	late := errors.New("too late")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(late)
	err := Read(ctx).Unlisted()
	if !errors.Is(err, late) {
		t.Errorf("unlisted because of %v, want %v", err, late)
	}
}
