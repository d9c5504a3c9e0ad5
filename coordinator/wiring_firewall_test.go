package coordinator

import (
	"slices"
	"testing"
	"time"

	"earshot/internal/cause"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

func TestWiredClosedPortMovesClientsUntilItOpensF2F3(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lan) {
		l.start()
		a, b := l.node("a"), l.node("b")
		b.suffer(faults{portsClosed: true})
		l.awaitShares("web", "a6")
		if got := l.state().Nodes["b"].Cause("web"); got != cause.Firewall {
			t.Errorf("b has left web because of %v", got)
		}
		b.suffer(faults{})
		l.awaitShares("web", "a3 b3")
		a.suffer(faults{portsClosed: true})
		b.suffer(faults{portsClosed: true})
		l.await("a warns", func() bool { return slices.Equal(a.warns(warning.PortClosed), []string{"web"}) })
	})
}

func TestWiredClosedPortIsOnlyWarnedOfWithoutTheWatchOverClientsF3(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lan) {
		b := l.node("b")
		b.configure = func(c *Config) { c.Handshakes = nil }
		b.portsClosed = true
		l.start()
		l.await("b warns", func() bool { return b.warns(warning.PortClosed) != nil })
		l.keepsShares(lanLease, "web", "a3 b3")
	})
}

func TestWiredFirstLeaseFollowsTheFirstReadingF1(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lan) {
		l.start()
		b := l.node("b")
		b.powerOff()
		l.awaitShares("web", "a3 c3")
		b.start()
		time.Sleep(lanBeat + lanPoll)
		take(b, &b.renewals)
		l.await("b asks for a lease", func() bool { return len(read(b, &b.renewals)) > 0 })
		if len(read(b, &b.agent.wire.readings)) == 0 {
			t.Error("b has not read its firewall")
		}
	})
}

// The faults in a state that a starting agent replays may be long over.
func TestWiredReplayEndsWithTheLogThatWasFound(t *testing.T) {
	onLAN(t, "a", nil, func(t *testing.T, l *lan) {
		a := l.node("a")
		at := func(index uint64) *cluster.State { return &cluster.State{Index: index} }
		l.locked(func() { a.logged = at(10) })
		replays := replayOf(&lanStore{m: a})
		for end, firstCurrent := range map[uint64]uint64{10: 10, 20: 10, 5: 5} {
			l.locked(func() { a.logged = at(end) })
			if !replays(at(firstCurrent-1)) || replays(at(firstCurrent)) {
				t.Errorf("the log ends at %d, and the replay not at %d", end, firstCurrent)
			}
		}
	})
}
