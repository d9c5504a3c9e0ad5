//go:build machines

package machines

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/internal/devtools/testenv"
)

func TestMigrationAndRollback(t *testing.T) {
	testenv.Smoke(t)
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	startKeepalived(l, plainConfig)
	thereAndBack(l, func() {
		migrate(l, "")
		l.RunAll("! systemctl start keepalived && ! grep ^services: " + Config)
	}, func() { goBack(l) })
}

func TestRollbackKeepsTheFailoverWhileItWaits(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	startKeepalived(l, plainConfig)
	migrate(l, "")
	// waiting has n1 wait for the connections of n2, and then calls f.
	waiting := func(t *testing.T, f func(first terminalSession)) Seen {
		l.AwaitShares()
		clients := l.Load(Traffic{Open: true})
		first := typeIn(n1, leaveTo)
		first.await("waiting for")
		status := n2.Run("earshot status || true")
		testenv.Contains(t, status, "a rollback to keepalived is under way on n1")
		assert.Equal(t, 1, strings.Count(status, "!"), "the status has other advice:\n%s", status)
		f(first)
		return clients.Stop()
	}
	for name, how := range map[string]string{"Ctrl-C": ctrlC, "a lost terminal": hangUp, "kill": "pkill -KILL -f '^earshot leave'"} {
		l.Step(name, func(t *testing.T) {
			seen := waiting(t, func(first terminalSession) {
				first.endAt("waiting", how)
				n1.Await("earshot status --nagios")
				l.AwaitShares()
			})
			if len(seen.Failed)+len(seen.Broken) > 0 {
				t.Errorf("clients saw %v", seen)
			}
		})
	}
	l.Step("the master loses power", func(t *testing.T) {
		seen := waiting(t, func(terminalSession) {
			gaps := startOutageMeter(l, netip.MustParseAddr(VIP), sources(1))
			n1.CutPower()
			l.AwaitServed(n2)
			gaps.report("the master dies while the rollback waits")
		})
		for _, broken := range seen.Broken {
			assert.NotEqual(t, n2.Name, broken.Node, "a connection of the living node broke: %v", broken)
		}
	})
	l.Step("the master returns, and goes back", func(t *testing.T) {
		n1.Boot()
		l.AwaitServed(n1)
		typeIn(n1, leaveTo).end(0)
		status := n2.Await("earshot status | grep 'leave --to'")
		assert.Equal(t, status, n2.Run("earshot status || true"), "the status has more than the one command")
		typeIn(n2, leaveTo).end(0)
		awaitAsBefore(l)
	})
	l.Step("the master loses power, and the backup goes back alone", func(t *testing.T) {
		migrate(l, "")
		waiting(t, func(terminalSession) {
			n1.CutPower()
			l.AwaitServed(n2)
			underLoad(l, "back alone", false, func() {
				typeIn(n2, leaveTo).end(0)
				awaitAsBefore(l, n2)
			})
		})
	})
}

func TestKeepalivedStaysOffAfterAMigration(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	startKeepalived(l, plainConfig)
	n2.Run("cp /lib/systemd/system/keepalived.service /etc/systemd/system && systemctl daemon-reload") // this one cannot be masked
	migrate(l, "")
	l.AwaitShares()
	l.Step("Ansible restarts it", func(*testing.T) {
		underLoad(l, "a restart", true, func() {
			l.RunAll("! systemctl restart keepalived")
			n1.apt("install --reinstall keepalived")
			l.RunAll("! pgrep -x keepalived")
		})
	})
	l.Step("it is started all the same", func(t *testing.T) {
		n1.Run("systemctl unmask keepalived && systemctl start keepalived")
		n2.Await("earshot status | grep 'keepalived runs on n1'")
		status := n2.Run("earshot status || true")
		l.Logf("%s", status)
		const remedy = "systemctl stop keepalived && systemctl mask keepalived"
		testenv.Contains(t, strings.Join(strings.Fields(status), " "), remedy)
		n1.Run(remedy)
		n2.Await("earshot status --nagios")
		l.AwaitServed()
	})
	l.Step("the rollback lets it start", func(*testing.T) { goBack(l) })
}

func TestJoinNamesTheKeepalivedOfAMachineThatWasLeftOut(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	startKeepalived(l, plainConfig)
	n2.Run("systemctl stop keepalived")
	typeIn(n1, initFrom+" --nodes 1").end(0)
	n2.Run("systemctl start keepalived")
	n2.Await("ip address | grep " + VIP)
	join := "earshot join " + n1.Run("earshot invite -q")
	testenv.Contains(t, typeIn(n2, join).end(1), "systemctl mask --now keepalived")
	n2.Run("systemctl mask --now keepalived && " + join)
	l.AwaitShares()
	l.AwaitServed()
}

func TestMigrationStaysActivePassiveOnRequest(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	const second = "192.168.56.21"
	for _, c := range []struct {
		name, keywords string
		activeAtLast   *Machine
	}{
		{name: "keepalived preempts", activeAtLast: n1},
		{name: "nopreempt", keywords: " nopreempt\n", activeAtLast: n2},
	} {
		l.Step(c.name, func(t *testing.T) {
			config := func(m *Machine) string {
				return instance("web", 51, priorityOf(m), VIP+"/24\n  "+second+"/24", c.keywords)
			}
			l.Each(func(m *Machine) {
				aptInstall(m, "keepalived")
				m.Write(keepalivedConf, config(m))
				m.Run("systemctl enable keepalived && systemctl stop keepalived")
			})
			n1.Run("systemctl start keepalived")
			l.AwaitServed(n1)
			n2.Run("systemctl start keepalived")
			if printed := migrate(l, " active=one"); strings.Contains(printed, "sessions") {
				t.Errorf("the plan warns of sharing:\n%s", printed)
			}
			n1.Await("earshot status --nagios")
			l.AwaitServed(n1)
			n1.CutPower()
			l.AwaitServed(n2)
			n2.Await("ip address | grep " + second)
			n1.Boot()
			n1.Await("earshot status --nagios && ! earshot status --json | grep held_until")
			l.AwaitServed(c.activeAtLast)
			goBack(l)
		})
	}
}
