package coordinator

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

func TestWiredClosedPortMovesClientsUntilItOpensF2F3(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b := l.node("a"), l.node("b")
		b.suffer(lanFaults{portsClosed: true})
		l.awaitShares("web", "a6")
		if got := l.state().Nodes["b"].Cause("web"); got != cause.Firewall {
			t.Errorf("b has left web because of %v", got)
		}
		b.suffer(lanFaults{})
		l.awaitShares("web", "a3 b3")
		a.suffer(lanFaults{portsClosed: true})
		b.suffer(lanFaults{portsClosed: true})
		l.await("a warns", func() bool { return slices.Equal(a.warns(warning.PortClosed), []string{"web"}) })
	})
}

func TestWiredClosedPortIsOnlyWarnedOfWithoutTheWatchOverClientsF3(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		b := l.node("b")
		b.configure = func(c *Config) { c.Handshakes = nil }
		b.portsClosed = true
		l.start()
		l.await("b warns", func() bool { return b.warns(warning.PortClosed) != nil })
		l.keepsShares(lanLease, "web", "a3 b3")
	})
}

func TestWiredFirstLeaseFollowsTheFirstReadingF1(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		b := l.node("b")
		b.powerOff()
		l.awaitShares("web", "a3 c3")
		b.start()
		time.Sleep(lanBeat + lanPoll)
		take(b, &b.renewals)
		l.await("b asks for a lease", func() bool { return len(read(b, &b.renewals)) > 0 })
		assert.NotEmpty(t, read(b, &b.agent.wire.readings), "b has not read its firewall")
	})
}

// Without a leader nothing is applied. The checks, the firewall's watch and the metrics go by the log all the same.
func TestWiredNodeThatStartsAloneGoesByItsLogF1(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		for _, m := range l.machines {
			m.powerOff()
		}
		b := l.node("b")
		b.suffer(lanFaults{portsClosed: true})
		b.start()
		l.await("b warns", func() bool { return b.warns(warning.PortClosed) != nil })
		if applied, served := b.facts().store.State(), b.served(); len(applied.Services) > 0 || len(served.Services) == 0 {
			t.Errorf("b has applied %d services, and reports %d", len(applied.Services), len(served.Services))
		}
	})
}
