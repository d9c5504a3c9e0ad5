package machines

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"path/filepath"
	"strings"
)

//go:embed firewalld_layer.sh
var firewalldScript string

// firewalldLayer is the cached directory with the packages of a firewalld that is newer than that of Debian 13.
func firewalldLayer() string {
	return filepath.Join(cache(), fmt.Sprintf("firewalld-%.6x", sha256.Sum256([]byte(firewalldScript))))
}

// InstallNewFirewalld needs Debian 13, and a test whose name contains "Firewalld".
func (m *Machine) InstallNewFirewalld() {
	m.t().Helper()
	debs, err := filepath.Glob(firewalldLayer() + "/*.deb")
	m.must(err)
	var command strings.Builder
	command.WriteString("dpkg --install --force-depends")
	for _, deb := range debs {
		command.WriteString(" " + m.Put(deb))
	}
	m.Run(command.String())
}
