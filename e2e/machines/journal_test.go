//go:build machines

package machines

import (
	"strings"
	"testing"

	"earshot/internal/devtools/testenv"
)

// unitProperty is a command that prints a property of the agent's unit.
func unitProperty(name string) string { return "systemctl show --value -p " + name + " earshot" }

// awaitUnitSays waits until `systemctl status` has all these texts in its line of status.
func awaitUnitSays(m *Machine, texts ...string) {
	command := unitProperty("StatusText")
	for _, text := range texts {
		command += " | grep -F '" + text + "'"
	}
	m.Await(command)
}

// awaitSameLine waits until systemd has the first line of the status, with this beginning.
func awaitSameLine(m *Machine, begins string) {
	m.Await(`line=$(earshot status | head -1); shown=$(` + unitProperty("StatusText") + `); echo "$line"; echo "$shown"; ` +
		`test "$line" = "$shown" && echo "$line" | grep -q '^` + begins + `'`)
}

// What an administrator learns from systemctl and journalctl, in good times and bad.
func TestWhatSystemdShows(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3, Suite: Debian13})
	l.Form(Joined, "quorum_loss=survive") // so that a node which boots alone has no lease
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]

	l.Step("a rolling restart waits for each node", func(t *testing.T) {
		for _, m := range l.Nodes {
			m.Run("systemctl restart earshot; ip address show " + Device + " | grep -F " + VIP)
			m.Run("journalctl --sync; journalctl -o cat _SYSTEMD_INVOCATION_ID=$(" + unitProperty("InvocationID") + ") | grep '" + m.Name + " is ready'")
		}
		l.Each(func(m *Machine) { awaitSameLine(m, "healthy: 3 nodes") })
	})

	l.Step("a warning of another node", func(t *testing.T) {
		_, others := l.Leader()
		config := others[0].Read(Config)
		others[0].Append(Config, "nonsense: 1\n")
		others[0].Run("! systemctl reload earshot")
		awaitSameLine(others[1], "WARNING: a config error")
		others[0].Write(Config, config)
		others[0].Run("systemctl reload earshot")
		others[0].Await("journalctl -u earshot -p info..info -o cat | grep -x 'no changes'")
		others[0].Await(`journalctl -u earshot -p err -o cat | grep '^level=ERROR msg="config file has an error'`)
	})

	l.Step("the journal has priorities", func(t *testing.T) {
		n1.Run("kill -ABRT $(" + unitProperty("MainPID") + ")")
		n1.Await("journalctl -u earshot -p err -o cat | grep '^goroutine '")
		testenv.NotContains(t, n1.Journal("-u", "earshot", "-p", "warning", "-o", "cat"), "level=INFO")
		n1.Run("! journalctl -u earshot -o cat | grep -E '^(time=|<[0-9]>)'")
		l.AwaitShares()
	})

	l.Step("the boot does not wait for a quorum", func(t *testing.T) {
		l.Each((*Machine).CutPower)
		n1.Boot()
		n1.Run("systemctl is-active earshot multi-user.target; test $(" + unitProperty("NRestarts") + ") = 0")
		awaitSameLine(n1, "OUTAGE since")
		n1.Run("systemctl restart earshot")
	})

	const lastGood = "/var/lib/earshot/last-good.json" // with it, the agent would start
	l.Step("nor for the key", func(t *testing.T) {
		n2.Write(lastGood, "")
		n2.Write("/etc/systemd/system/earshot.service.d/key.conf", "[Service]\nEnvironment=EARSHOT_KEY_FILE=/run/key\n")
		n2.Boot()
		n2.Run("systemctl is-active earshot; test $(" + unitProperty("NRestarts") + ") = 0")
		awaitUnitSays(n2, "cannot start yet", "/run/key")
		n2.Await(`journalctl -b -u earshot -p warning..warning -o cat | grep 'cannot start yet'`)
		n2.Run("cp -p /etc/earshot/key /run/key")
		n3.Boot()
		l.Each(func(m *Machine) { awaitSameLine(m, "healthy: 3 nodes") })
	})

	l.Step("an agent that has ended is not healthy", func(t *testing.T) {
		n3.Run("systemctl stop earshot")
		if said := strings.TrimSpace(n3.Run(unitProperty("StatusText"))); said != "" {
			t.Errorf("the stopped unit says %q", said)
		}
		n3.Write(lastGood, "")
		n3.Append(Config, "nonsense: 1\n")
		n3.Run("! systemctl start earshot")
		awaitUnitSays(n3, "ended: ", "nonsense")
		n3.Await("journalctl -u earshot -p err -o cat | grep '^earshot: .*nonsense'")
	})
}
