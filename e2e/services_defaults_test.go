package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// exported returns the keys of a service as `service export` shows them, but for those that depend on its address.
func (m *machine) exported(service string) (keys []string) {
	m.t.Helper()
	_, text, _ := strings.Cut(m.sh("earshot service export"), "\n  "+service+":\n")
	for line := range strings.Lines(text) {
		key, isKey := strings.CutPrefix(strings.TrimRight(line, "\n"), "    ")
		if !isKey {
			break
		}
		if !strings.HasPrefix(key, "address: ") {
			keys = append(keys, key)
		}
	}
	return keys
}

func TestEachWayToMakeAServiceHasTheSameDefaults(t *testing.T) {
	t.Parallel()
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.sh("earshot init " + serviceAddr.String() + " 21 udp/53 --name by-init check=none mac_mode=multicast")
	want := m.exported("by-init")
	assert.Subset(t, want, []string{"quorum_loss: last_node", "grace: 6s", "udp_repeat: true", "udp_timeout: 10s", "move_when: idle"})

	m.sh("earshot service add 192.168.56.21 21 udp/53 --name by-add check=none mac_mode=multicast --yes")
	m.sh("echo 'services: {by-apply: {address: 192.168.56.22, ports: [21, udp/53]}}' | earshot apply --yes -")
	m.add(configFile, "services: {by-file: {address: 192.168.56.23, ports: [21, udp/53]}}\n")
	m.upgrade(m.Bin())
	lab.Eventually(t, formLimit, "the agent defines the service of its file", func() error {
		if text, code := m.try("earshot service list by-file"); code != 0 {
			return fmt.Errorf("%s", text)
		}
		return nil
	})
	for _, name := range []string{"by-add", "by-apply", "by-file"} {
		assert.Equal(t, want, m.exported(name), name)
	}

	const balancer = `virtual_server 192.168.56.24 53 {\nprotocol UDP\nlb_kind DR\nreal_server 192.168.56.11 53 {\n}\n}\n`
	m.sh(`printf '` + balancer + `' | earshot import - | sed -n '/^services:/,$p' | sed -E '2s/.*/  by-import:/' | earshot apply --yes -`)
	assert.Subset(t, m.exported("by-import"), []string{"quorum_loss: last_node", "grace: 6s", "udp_repeat: true", "udp_timeout: 10s"})
}

// The latest release has made the service from a file, with other defaults.
func TestAServiceKeepsItsValuesWhenTheDefaultsChange(t *testing.T) {
	t.Parallel()
	n := newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0]
	current := n.Bin()
	n.SetBin(releasedProgram(t))
	m := newMachine(t, n)
	const services = "services: {old: {address: 192.168.56.23, ports: [21, udp/53]}}"
	m.sh("earshot init " + serviceAddr.String() + " 80")
	m.add(configFile, services+"\n")
	m.sh("earshot apply --yes")

	m.upgrade(current)
	m.awaitDiffers("after the upgrade", "")
	stored := []string{"quorum_loss: survive", "udp_repeat: false", "move_when: now"}
	assert.Subset(t, m.exported("old"), stored)
	testenv.Contains(t, m.sh("earshot apply --dry-run"), "nothing to change")
	testenv.Contains(t, m.sh("echo '"+services+"' | earshot apply --dry-run -"), "nothing else to change")
	m.sh("earshot service set old drain=1m --yes")
	assert.Subset(t, m.exported("old"), stored, "after a change of another key")

	backup := m.exported("old")
	m.sh("earshot service export >/run/backup.yaml; earshot service remove old --yes; earshot apply --yes /run/backup.yaml")
	assert.Equal(t, backup, m.exported("old"), "after a restore")
}
