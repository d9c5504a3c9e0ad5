package segment

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

func TestNoClientIsProbedWithoutAGraceG3(t *testing.T) {
	m := New(Config{Node: "a"})
	m.paths = map[netip.Addr]*path{{}: {}}
	assert.False(t, m.Doubts(), "a path that watches nothing waits for a client")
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
func TestContactWatchWithoutClientRecordsNoContactG3(t *testing.T) {
	pace, began := paceOf(300*time.Millisecond), time.Now()
	var r clientContact
	r.note(began, spec.Outside{}, time.Minute, pace)
	r.note(began.Add(time.Hour), spec.Outside{}, time.Minute, pace)
	if !r.regained.IsZero() {
		t.Errorf("clients have reached it after %v", r.regained.Sub(began))
	}
}

func TestAClientOfAnotherServiceLetsAGraceRunG3(t *testing.T) {
	at := func(addr, ifname string) *path {
		return &path{Addr: netip.MustParseAddr(addr), Interface: ifname}
	}
	busy, idle, elsewhere := at("192.0.2.20", "eth1"), at("192.0.2.21", "eth1"), at("198.51.100.20", "eth2")
	m := New(Config{Node: "a"})
	m.paths = map[netip.Addr]*path{busy.Addr: busy, idle.Addr: idle, elsewhere.Addr: elsewhere}
	m.noteContact(busy, spec.Outside{Gateway: spec.GatewayNone, Clients: true})
	m.noteContact(idle, spec.Outside{Gateway: spec.GatewayNone})
	m.noteContact(elsewhere, spec.Outside{Gateway: spec.GatewayNone})
	if !idle.clientContact.shown || elsewhere.clientContact.shown {
		t.Errorf("in the client's network: %+v; in another: %+v", idle.clientContact, elsewhere.clientContact)
	}
}
