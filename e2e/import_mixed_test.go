package e2e

import (
	"fmt"
	"testing"

	"earshot/e2e/lab"
	"earshot/internal/devtools/release"
	"earshot/internal/devtools/testenv"
)

func TestImportWritesLastNodeUnlessAnOlderAgentRuns(t *testing.T) {
	longTest(t)
	const imports = `printf 'vrrp_instance a {\ninterface eth1\nvirtual_ipaddress {\n192.168.56.21\n}\n}\n' | earshot import -`
	l := newEmptyLab(t, lab.Options{Nodes: 2})
	m := newMachine(t, l.Nodes[0])
	invitation := m.sh(fmt.Sprintf("earshot init %s 80 quorum_loss=survive", serviceAddr))
	testenv.Contains(t, m.sh(imports), "  quorum_loss: last_node")
	l.Nodes[1].SetBin(releasedProgram(t, release.Fifth))
	newMachine(t, l.Nodes[1]).join(invitation)
	testenv.Contains(t, m.sh(imports), "  quorum_loss: survive")
}
