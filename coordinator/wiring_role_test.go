package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/event"
	"earshot/coordinator/event/hook"
	"earshot/raftstore/cluster"
)

func dbWithRole(grace time.Duration) []cluster.Definition {
	return []cluster.Definition{
		service("db", cluster.QuorumLossSurvive, oneActive(cluster.RoleByEarshot), func(d *cluster.Definition) { d.Grace = grace }),
	}
}

func TestWiredClaimedRoleOutlastsItsAgentO12(t *testing.T) {
	onLAN(t, "ab", dbWithRole(time.Second), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b := l.node("a"), l.node("b")
		l.awaitShares("db", "a1")
		a.powerOff()
		l.awaitShares("db", "b1")
		time.Sleep(2 * lanHookTime)
		if got := b.served().Services["db"].Map.At(0).Owner; got != "b" || !slices.Equal(read(b, &b.roles), []string{"db false", "db true"}) {
			t.Errorf("the status has %q as the active node, and on_role was told %q", got, b.roles)
		}
		b.powerOff()
		b.start()
		if r := b.facts().Renewal(); !r.Claims || !r.Roles["db"].Claimed || !b.facts().Report().Roles["db"].Claimed || !b.facts().promises.Claims() {
			t.Errorf("the next agent tells %+v", r)
		}
		a.start()
		l.await("the log has the role", func() bool { return l.state().Services["db"].Map.At(0).Owner == "b" })
		l.awaitShares("db", "b1")
	})
}

func TestWiredConnectionsEndIfThePeerMayHaveServedO11(t *testing.T) {
	for name, tell := range map[string]func(*thisNode){
		"by the leader":   func(n *thisNode) { n.CutRole("db") },
		"by the survivor": func(n *thisNode) { n.realSurvivor().Lapsed(2 * time.Second) },
	} {
		onLAN(t, "ab", dbWithRole(time.Second), func(t *testing.T, l *lanCluster) {
			l.start()
			a := l.node("a")
			l.awaitShares("db", "a1")
			before := a.kernel.resets()
			tell(a.facts())
			l.within(lanLease, "the connections are reset when told "+name, func() bool { return a.kernel.resets() > before })
		})
	}
}

// The record of a service that is gone shows whether the node takes its state for the newest one.
func TestWiredRecordsChangeOnlyByTheNewestStateO8(t *testing.T) {
	for name, row := range map[string]struct {
		fault         lanFaults
		alone         bool
		leased, drops bool
	}{
		"with its map and a lease": {leased: true, drops: true},
		"with a claim":             {alone: true, leased: true, drops: true},
		"without a lease":          {fault: lanFaults{noLeases: true}},
		"with the map of the last": {fault: lanFaults{diskHangs: time.Minute}, leased: true},
	} {
		onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
			l.start()
			b := l.node("b")
			b.kill()
			if row.alone {
				l.node("a").powerOff()
			}
			l.locked(func() { b.saved, b.lanFaults = []byte(`{"gone":{"trusted":true}}`), row.fault })
			b.start()
			leased := false
			for range 6 * lanLease / lanPoll {
				time.Sleep(lanPoll)
				leased = leased || b.facts().HasLease()
			}
			if saved := string(read(b, &b.saved)); leased != row.leased || strings.Contains(saved, "gone") == row.drops {
				t.Errorf("%s: it had a lease: %v, and has saved %s", name, leased, saved)
			}
		})
	}
}

// A node that has applied nothing knows that, too.
func TestWiredOnlyAServerWithARoleMayTakeLongR7(t *testing.T) {
	others := []cluster.Definition{service("web", cluster.QuorumLossSurvive), service("mail", cluster.QuorumLossSurvive, oneActive(""))}
	others[0].RoleBy = cluster.RoleByDatabase // without one active node, that gives no role
	for want, services := range map[time.Duration][]cluster.Definition{
		hook.DefaultTimeout: others, 90 * time.Second: slices.Concat(others, dbWithRole(0)),
	} {
		onLAN(t, "ab", services, func(t *testing.T, l *lanCluster) {
			b := l.node("b")
			b.configure = func(c *Config) {
				c.Hooks = hook.Config{Commands: map[event.Type][]string{"role": {"true"}}, Timeout: hook.DefaultTimeout}
			}
			b.start()
			time.Sleep(lanPoll)
			limit := b.facts().hooks.Limit
			if b.agent.RoleTime() != 2*want || limit("db") != want || limit("web") != hook.DefaultTimeout || limit("mail") != hook.DefaultTimeout {
				t.Errorf("all: %v, db: %v, web: %v, mail: %v", b.agent.RoleTime()/2, limit("db"), limit("web"), limit("mail"))
			}
		})
	}
}
