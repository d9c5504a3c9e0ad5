package coordinator

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/readiness/health"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

func TestWiredNodeWarnsOfAKeepalivedWithAnAddressOfTheCluster(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		keepalivedWith := func(service cluster.Definition) func(*Config) {
			return func(c *Config) { c.Keepalived = func() []netip.Addr { return []netip.Addr{service.Address.Addr()} } }
		}
		a, b := l.node("a"), l.node("b")
		a.configure, b.configure = keepalivedWith(service("web", "")), keepalivedWith(service("other", ""))
		l.start()
		l.await("a warns", func() bool { return a.warns(warning.KeepalivedRuns) != nil })
		l.throughout(lanLease, "b does not warn", func() bool { return b.warns(warning.KeepalivedRuns) == nil })
	})
}

// failCheckOfA fails the check of web on a, gives b a verdict, and waits until the log has both.
func (l *lanCluster) failCheckOfA(ofB health.Verdict) {
	l.node("a").setVerdict("web", ill)
	l.node("b").setVerdict("web", ofB)
	l.await("the log has the verdicts", func() bool {
		nodes := l.state().Nodes
		return !nodes["a"].Serves("web") && nodes["b"].Serves("web") == (ofB.State == health.Passing)
	})
}

func TestWiredCheckIsSuspectIfNoNodePassesItAndTheServerTurnsItAwayC1(t *testing.T) {
	for name, row := range map[string]struct {
		peer               health.Verdict
		answers, noCarrier bool // of a, which fails its check
		want, notWanted    warning.Kind
	}{
		"its server answers":  {peer: ill, answers: true, want: warning.CheckSuspect, notWanted: warning.CannotServe},
		"its server does not": {peer: ill, want: warning.CannotServe, notWanted: warning.CheckSuspect},
		"the peer passes":     {peer: well, answers: true, want: warning.CannotServe, notWanted: warning.CheckSuspect},
		"its link is down":    {peer: ill, answers: true, noCarrier: true, want: warning.CannotServe, notWanted: warning.CheckSuspect},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
				a := l.node("a")
				a.measured = map[string]health.Measured{"web": {Suspect: row.answers, Failing: []string{"http"}}}
				a.kernel.NoCarrier = row.noCarrier
				l.start()
				l.failCheckOfA(row.peer)
				assert.Equal(t, []string{"web"}, a.warns(row.want), row.want.Code)
				assert.Empty(t, a.warns(row.notWanted), row.notWanted.Code)
			})
		})
	}
}

func TestWiredCheckThatFailsOnAllNodesIsNamedC1(t *testing.T) {
	for name, row := range map[string]struct {
		peer    health.Verdict
		suspect bool
		want    warning.Impact
	}{
		"the server turns it away": {peer: ill, suspect: true, want: warning.MaybeClients},
		"it fails in another way":  {peer: ill, want: warning.AllClients},
		"the peer passes":          {peer: well, want: warning.NoClients},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
				a := l.node("a")
				a.measured = map[string]health.Measured{"web": {Suspect: row.suspect, Failing: []string{"exec probe"}}}
				l.start()
				l.failCheckOfA(row.peer)
				got := a.facts().checkWarning("web", cause.Fault{Cause: cause.Check})
				assert.Equal(t, row.want, got.Clients)
				assert.Equal(t, row.peer == ill, strings.HasSuffix(got.Text, "failing: exec probe"), got.Text)
			})
		})
	}
}

func TestWiredMissedFenceShowsOnceTheStateWasCurrent(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossLastNode), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b := l.node("a"), l.node("b")
		warns := func() bool { return a.warns(warning.FenceMissed) != nil }
		l.node("c").powerOff()
		l.awaitShares("web", "a3 b3")
		assert.False(t, warns(), "warns before the change")
		fenceAll(l)
		l.locked(func() { a.fenced = map[string]uint64{"web": l.history.State.Index} })
		l.await("a warns that c has missed the change", warns)

		b.powerOff()
		l.awaitShares("web", "")
		l.throughout(2*lanLease, "the warning stays without a quorum", warns)

		a.powerOff()
		a.start()
		a.suppose(func(*cluster.State) {}) // as from a snapshot
		l.throughout(2*lanLease, "a new agent does not warn by a state that may be old", func() bool { return !warns() })
		b.start()
		l.await("it warns after a grant", warns)
	})
}
