package coordinator

import (
	"maps"
	"slices"
	"testing"
	"time"

	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

func TestWiredNodesServeWithoutTCPQ1Q7(t *testing.T) {
	services := []cluster.Definition{
		service("web", cluster.QuorumLossSurvive), service("dns", cluster.QuorumLossFence), service("mail", cluster.QuorumLossSurvive, only("a", "b")),
	}
	onLAN(t, "abc", services, func(t *testing.T, l *lanCluster) {
		l.start()
		a, b, c := l.node("a"), l.node("b"), l.node("c")
		l.commit(cluster.Command{Pin: &cluster.Pin{Service: "mail", Buckets: "0-5", Node: "a"}})
		l.awaitShares("mail", "a6")
		time.Sleep(2 * lanLease)
		for _, m := range l.machines {
			m.suffer(lanFaults{noTCP: true})
		}
		l.keepsShares(3*lanLease, "web", "a2 b2 c2")
		l.keepsShares(lanLease, "dns", "")
		a.assertView("answers promised leaderless")
		fails := func(m *lanMachine, want bool) {
			t.Helper()
			time.Sleep(2 * lanLease)
			got, _ := a.facts().Promised()
			if all := (map[string]bool{"id-b": m == b && want, "id-c": m == c && want}); !maps.Equal(got, all) {
				t.Errorf("a hears that clients fail on %v, want %v", got, all)
			}
		}
		b.setVerdict("mail", ill)         // it has no bucket of that
		c.suppose(servedOnlyBy("a", "b")) // it serves its buckets until they move
		fails(b, false)
		b.setVerdict("web", ill)
		fails(b, true)
		b.setVerdict("web", well)
		c.suffer(lanFaults{noTCP: true, portsClosed: true})
		fails(c, true)

		for _, m := range l.machines {
			m.suffer(lanFaults{})
		}
		l.awaitShares("dns", "a2 b2 c2")
		a.assertView("answers")
	})
}

// It has applied nothing, so only its log tells where promises travel.
func TestWiredAgentRestartsWithoutTCPQ5S23(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		l.history.State.Pair.Since = 2
		l.start()
		for _, m := range l.machines {
			m.suffer(lanFaults{noTCP: true})
		}
		time.Sleep(2 * lanLease)
		c := l.node("c")
		c.powerOff()
		c.start()
		l.within(2*lanLease, "c serves again", func() bool { return l.shares("web") == "a2 b2 c2" })
		for since, want := range map[uint64]bool{1: true, 2: false} {
			pair := &cluster.State{Pair: cluster.Pair{Nodes: []string{"a", "c"}, Since: since}}
			if got := c.facts().realSurvivor().PairEnded(pair); got != want {
				t.Errorf("its peers know that the pair of index %d has ended: %v", since, got)
			}
		}
	})
}

func TestWiredLateGrantsAreWarnedOfQ7(t *testing.T) {
	services := []cluster.Definition{
		service("web", cluster.QuorumLossSurvive), service("dns", cluster.QuorumLossFence), service("mail", cluster.QuorumLossFence, only("a")),
	}
	onLAN(t, "abc", services, func(t *testing.T, l *lanCluster) {
		l.start()
		b := l.node("b")
		b.suffer(lanFaults{lateGrants: true})
		l.node("c").suffer(lanFaults{lateGrants: true})
		l.await("b warns", func() bool { return b.warns(warning.Fenced) != nil })
		if got := b.warns(warning.Fenced); !slices.Equal(got, []string{"dns"}) {
			t.Errorf("b warns of %q", got)
		}
		l.within(3*lanPoll, "dns is closed", func() bool { return b.kernel.Service("dns").Own.Empty() })
	})
}

// A node of an earlier pair may claim until it has noticed a third one.
func TestWiredNodeWaitsUntilItIsNoticedS23(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		c := l.node("c")
		c.suppose(func(st *cluster.State) { st.Pair.Unaware = []string{"a"} })
		c.assertView("answers waits")
	})
}
