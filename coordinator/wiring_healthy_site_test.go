package coordinator

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

func TestWiredInWithoutAQuorumIsCommittedBeforeTheClaimS24(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		a, b := l.node("a"), l.node("b")
		l.start()
		l.commit(cluster.Command{SetOut: &cluster.SetOut{Node: "b", Out: true}})
		l.awaitShares("web", "a6")
		a.powerOff()
		_, err := b.agent.server.SetOut(t.Context(), api.WishRequest{})
		require.NoError(t, err)
		l.awaitShares("web", "b6")

		b.suffer(lanFaults{logLags: true})
		take(b, &b.renewals)
		a.start()
		l.keepsShares(6*lanLease, "web", "b6")
		assert.Empty(t, read(b, &b.renewals), "b asks for a lease while the log has it out")
		b.suffer(lanFaults{})
		l.awaitShares("web", "a3 b3")
	})
}

func TestWiredStatusKnowsWhetherANodeIsArmedS7(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		b := l.node("b")
		b.start()
		l.throughout(4*lanLease, "b is not armed", func() bool { return !b.facts().Armed() })
		l.node("a").start()
		l.await("b is armed", b.facts().Armed)
	})
}

func TestWiredClaimantHearsNobodyUntilAClientComesS17(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		b := l.node("b")
		l.start()
		b.suffer(lanFaults{noClients: true})
		l.node("a").powerOff()
		l.await("b hears nobody", func() bool { return b.status().Cluster.HearsNobody })
		b.suffer(lanFaults{})
		l.await("a client confirms the claim", func() bool { return !b.status().Cluster.HearsNobody })
	})
}

func TestWiredClaimantHearsNobodyUntilTheGatewayRepliesS17(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		b := l.node("b")
		b.gateway = spec.GatewayAnswers
		l.start()
		b.suffer(lanFaults{noClients: true})
		l.locked(func() { b.gateway = spec.GatewaySilent })
		l.node("a").powerOff()
		hearsNobody := func() bool { return b.status().Cluster.HearsNobody }
		l.await("b hears nobody", hearsNobody)
		l.throughout(4*lanLease, "it does while the gateway is silent", hearsNobody)
		l.locked(func() { b.gateway = spec.GatewayAnswers })
		l.await("the reply shows that b is not cut off", func() bool { return !hearsNobody() })
		assert.Equal(t, "b", b.status().Cluster.Survivor)
	})
}

func TestWiredRecoveryLearnsThatTheLastAgentHeardNobody(t *testing.T) {
	for last, want := range map[event.Type]bool{event.Warning: true, event.Cleared: false} {
		dir := t.TempDir()
		e := event.Event{Time: time.Now(), Type: last}
		e.Code = warning.Survivor.Code
		line, err := json.Marshal(e)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, historyFile), append(line, '\n'), 0o600)
		}
		require.NoError(t, err)
		assert.Equal(t, want, HeardNobody(dir), "after the event %s", last)
	}
}

func TestWiredLostServiceIsTakenAlongAndWarnedOfP41(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		b := l.node("b")
		b.losses = []raftstore.Loss{{Node: "b", Services: []cluster.Definition{service("mail", cluster.QuorumLossFence)}}}
		l.start()
		l.awaitShares("mail", "a3 b3")
		if len(b.warns(warning.HistoryLost)) != 1 {
			t.Errorf("b warns of %q", b.facts().Report().Problems)
		}
	})
}

func TestWiredStoreLearnsWhetherItsNodeServesP41(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		b := l.node("b").agent
		l.await("b answers", b.HasLease)
		l.node("a").powerOff()
		l.await("b has lost its lease", func() bool { return !b.HasLease() })
	})
}

func TestWiredGraceWaitsWhileNoClientReachesItsNodeG3O9(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		a := l.node("a")
		n := a.facts()
		waits := func() bool { return time.Since(n.CutOff("web")) == 0 }
		a.suffer(lanFaults{noUplink: true})
		l.throughout(4*lanLease, "the grace waits", waits)
		l.await("idle clients are probed", n.doubts)
		a.suffer(lanFaults{})
		l.await("the grace runs, without probes", func() bool { return !waits() && !n.doubts() })

		n.ready.SetUnreachable(map[string]string{"web": "interface eth1 has no carrier"})
		if at := n.CutOff("web"); !at.IsZero() {
			t.Errorf("a leader that is known to be cut off delays the grace of a role until %v", at)
		}
	})
}

func TestWiredEndOfAPartitionIsNotedG3(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b := l.node("a"), l.node("b")
		b.suffer(lanFaults{noBeacons: true})
		time.Sleep(10 * lanLease)
		repaired := time.Now()
		b.suffer(lanFaults{})
		l.await("a has rejoined b", func() bool { return !a.facts().bus.Rejoined().Before(repaired) })
	})
}

func TestWiredRoutesAreJudgedByTheWatchOverClientsF4(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.node("b").configure = func(c *Config) { c.Handshakes = nil }
		l.start()
		with, without := l.node("a").facts(), l.node("b").facts()
		if with.segment.Clients != with.handshakes || without.segment.Clients != nil {
			t.Errorf("the segment test asks %T, and without that watch %T", with.segment.Clients, without.segment.Clients)
		}
	})
}
