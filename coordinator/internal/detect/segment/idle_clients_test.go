package segment

import (
	"net/netip"
	"testing"
	"time"

	"earshot/nft/spec"
)

func TestNoClientIsProbedWithoutAGraceG3(t *testing.T) {
	m := New(Config{Node: "a"})
	m.paths = map[netip.Addr]*path{{}: {}}
	if m.Doubts() {
		t.Error("a path that watches nothing waits for a client")
	}
}

// The looks are an interval apart, and each may be a little late.
func TestALateLookAtTheReplyToAProbeDoesNotRestartAGraceG3(t *testing.T) {
	pace, began := paceOf(300*time.Millisecond), time.Now()
	for late, restarts := range map[time.Duration]bool{pace.Interval / 4: false, pace.Interval: true} {
		var r clientContact
		r.note(began, spec.Outside{}, time.Minute, pace)
		r.note(began.Add(pace.Window()+late), spec.Outside{Clients: true}, time.Minute, pace)
		if !r.shown || r.regained.After(began) != restarts {
			t.Errorf("%v after the window: %+v", late, r)
		}
	}
}

// The time outlasts the watch, so it would count for the next grace.
func TestAWatchWithoutAClientRegainsNothingG3(t *testing.T) {
	pace, began := paceOf(300*time.Millisecond), time.Now()
	var r clientContact
	r.note(began, spec.Outside{}, time.Minute, pace)
	r.note(began.Add(time.Hour), spec.Outside{}, time.Minute, pace)
	if !r.regained.IsZero() {
		t.Errorf("clients have reached it after %v", r.regained.Sub(began))
	}
}
