package e2e

import (
	"testing"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

func TestThePluginBesideAStoppedAgent(t *testing.T) {
	longTest(t)
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.sh("earshot init " + serviceAddr.String() + " 80")
	says := func(command string, want int, text string) {
		t.Helper()
		line, code := m.try(command)
		testenv.Contains(t, line, text)
		if code != want {
			t.Errorf("%s: exit status %d, want %d", command, code, want)
		}
	}
	says(`cp "$BIN" /var/tmp/earshot; setpriv --reuid 65534 --regid 65534 --clear-groups /var/tmp/earshot status --nagios`, 3, "permission denied")
	m.sh("kill -STOP $(cat /run/agent.pid)")
	says(`timeout 10 "$BIN" status --nagios`, 2, "EARSHOT CRITICAL - the agent does not answer")
	m.KillUnit()
	m.awaitWords("no agent at the socket")
	says("earshot status --nagios", 2, "EARSHOT CRITICAL - no agent at the socket")
}
