package event

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// many returns n events.
func many(n int) []Event { return make([]Event, n) }

func listen(t *testing.T, h *Hub) *Listener {
	t.Helper()
	l, err := h.Listen()
	require.NoError(t, err)
	t.Cleanup(l.Close)
	return l
}

func TestListenersGetAllInOrder(t *testing.T) {
	var h Hub
	h.Publish(time.Unix(1, 0), many(3)) // nobody listens yet
	one, two := listen(t, &h), listen(t, &h)
	h.Publish(time.Unix(2, 0), []Event{{Type: Fail}, {Type: Gain}})
	h.Publish(time.Unix(3, 0), []Event{{Type: Back}})
	for _, l := range []*Listener{one, two} {
		<-l.Wake()
		got := l.Take()
		if len(got) != 3 || got[0].Type != Fail || got[1].Type != Gain || got[2].Type != Back {
			t.Fatalf("got %+v", got)
		}
		for i, e := range got {
			if e.Seq != uint64(4+i) || e.Time.Unix() != int64(2+i/2) {
				t.Errorf("event %d: %+v", i, e)
			}
		}
		assert.Empty(t, l.Take(), "taken twice")
	}
}

// A slow listener keeps its first events, gets the number of those that are missing, and goes on
// after them. The others miss nothing.
func TestSlowListenerIsToldWhatItMissed(t *testing.T) {
	var h Hub
	slow, quick := listen(t, &h), listen(t, &h)
	for range maxQueued + 5 {
		h.Publish(time.Unix(1, 0), many(1))
		if got := quick.Take(); len(got) != 1 || got[0].Type == Missed {
			t.Fatalf("the quick one got %+v", got)
		}
	}
	got := slow.Take()
	require.Len(t, got, maxQueued+1)
	last := got[maxQueued]
	if last.Type != Missed || last.Missed != 5 || last.Seq != maxQueued+5 || got[maxQueued-1].Seq != maxQueued {
		t.Errorf("after event %d: %+v", got[maxQueued-1].Seq, last)
	}
	h.Publish(time.Unix(1, 0), many(1))
	if got := slow.Take(); len(got) != 1 || got[0].Seq != maxQueued+6 {
		t.Errorf("got %+v", got)
	}
}

func TestNumberOfListenersIsBounded(t *testing.T) {
	var h Hub
	first := listen(t, &h)
	for range maxListeners - 1 {
		listen(t, &h)
	}
	_, err := h.Listen()
	require.ErrorIs(t, err, errListeners)
	first.Close()
	listen(t, &h)
}
