//go:build machines

package machines

import (
	"strings"
	"testing"
	"time"
)

// pastRestartLease is longer than the default restart_lease, and the failover after it.
const pastRestartLease = 12 * time.Second

// The rows of docs/failover.md about a restart, stop or reboot of one node.
func TestOneNodeStops(t *testing.T) {
	onAllClusters(t, func(l *Lab, kind Kind) {
		l.Form(kind)
		step := func(name string, f func(t *testing.T, leader *Machine, others []*Machine)) {
			l.Step(name, func(t *testing.T) {
				l.restore()
				leader, others := l.Leader()
				f(t, leader, others)
			})
		}
		step("for a moment", func(t *testing.T, _ *Machine, _ []*Machine) {
			clients := l.Load(Traffic{Open: true})
			l.planned(t, func() {
				for _, command := range []string{"systemctl restart earshot", "systemctl stop earshot && sleep 5 && systemctl start earshot"} {
					leader, _ := l.Leader()
					leader.Run(command)
					_, others := l.Leader()
					others[0].Run(command)
				}
				l.AwaitShares()
			})
			if seen := clients.Stop(); !seen.Unnoticed() {
				t.Error(seen)
			}
		})
		stopForLong := func(t *testing.T, m *Machine, others []*Machine) {
			clients := l.Load(Traffic{Open: true, Downloads: true})
			l.planned(t, func() {
				m.Run("systemctl stop earshot")
				l.Lasts(pastRestartLease)
				l.AwaitServed(others...)
				m.Run("systemctl start earshot")
				l.AwaitShares()
			})
			if seen := clients.Stop(); len(seen.Failed)+len(seen.Late)+len(seen.Cut) > 0 || len(seen.Broken) > brokenOn(seen, m) {
				t.Errorf("only the open connections of %s may break: %v", m.Name, seen)
			}
		}
		step("the leader, for longer than restart_lease", stopForLong)
		step("another node, for longer than restart_lease", func(t *testing.T, leader *Machine, others []*Machine) {
			stopForLong(t, others[0], append(others[1:], leader))
		})
		step("a reboot after out", func(t *testing.T, m *Machine, others []*Machine) {
			clients := l.Load(Traffic{Downloads: true})
			m.Run("earshot out --wait")
			m.Reboot()
			l.AwaitServed(others...) // it stays out
			m.Run("earshot in")
			l.AwaitShares()
			if seen := clients.Stop(); !seen.Unnoticed() {
				t.Error(seen)
			}
		})
		step("a shutdown with connections that never end", func(t *testing.T, m *Machine, others []*Machine) {
			clients := l.Load(Traffic{Open: true, Downloads: true})
			m.PowerOff()
			l.AwaitServed(others...)
			if seen := clients.Stop(); len(seen.Failed)+len(seen.Late)+len(seen.Cut) > 0 || len(seen.Broken) > brokenOn(seen, m) {
				t.Errorf("only the open connections of %s may break: %v", m.Name, seen)
			}
			if log := m.Journal("--unit=earshot", "--output=cat"); strings.Contains(log, "timed out. Killing") {
				t.Error("systemd had to kill the agent")
			}
		})
		step("a shutdown that systemd knows nothing of", func(_ *testing.T, m *Machine, others []*Machine) {
			m.Write("/run/systemd/system/earshot.service.d/once.conf", "[Service]\nRestart=no\n")
			m.Run("systemctl daemon-reload && kill " + m.agentPID())
			m.Await("systemctl is-active earshot | grep -x inactive")
			m.CutPower()
			l.AwaitServed(others...)
		})
	})
}
