//go:build machines

package machines

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/release"
	"earshot/internal/devtools/testenv"
)

// The ways to install. e2e/packages has the container, and checks the files in the packages.

// apt installs or removes a package. apt must have nothing to complain about.
func (m *Machine) apt(command string) {
	m.t().Helper()
	for line := range strings.Lines(m.Run("apt-get --yes " + command)) {
		if strings.HasPrefix(line, "E: ") || strings.HasPrefix(line, "W: ") || strings.HasPrefix(line, "dpkg: ") {
			m.t().Errorf("%s: apt says %s", m.Name, line)
		}
	}
}

// lacksEarshot demands that a machine has no program, agent, rules or address of Earshot.
func (m *Machine) lacksEarshot() {
	m.t().Helper()
	m.Run("! command -v earshot && ! pgrep -x earshot && ! nft list tables | grep earshot && ! ip address | grep -F " + VIP)
}

// Three machines get the package, become a cluster, and are upgraded in the same second. Then one loses its
// package, gets it back, and loses it for good. No client fails.
func TestTheDebianPackage(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3, Bare: true})
	install := func(m *Machine) { m.apt("install --reinstall " + m.Put(Deb())) }
	l.Each(install)
	l.RunAll("! systemctl is-active earshot && ! systemctl is-enabled earshot && test ! -e /etc/earshot")
	l.Form(Joined)

	clients := l.Load(Traffic{Downloads: true})
	l.Each(func(m *Machine) {
		before := m.agentPID()
		install(m)
		m.awaitOtherAgent(before)
	})
	l.AwaitShares()

	last := l.Nodes[2]
	last.apt("remove earshot")
	l.AwaitShares(l.Nodes[:2]...)
	last.lacksEarshot()
	last.Run("test -s /etc/earshot/key && test -d /var/lib/earshot")
	install(last)
	last.Run("earshot in")
	l.AwaitShares()

	last.Run("cp -a /var/lib/earshot /var/lib/earshot.before-recover-20260101T000000Z")
	last.apt("purge earshot")
	l.AwaitShares(l.Nodes[:2]...)
	last.lacksEarshot()
	assert.Empty(t, last.Run("find /etc /var/lib /usr -name '*earshot*'"), "the purge left")
	if seen := clients.Stop(); len(seen.Failed)+len(seen.Cut) > 0 {
		t.Error(seen)
	}
}

// The scripts start and stop the agent as the administrator has chosen, whatever state it is in.
func TestTheScriptsFollowDebianPolicy(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 1, Suite: Debian13})
	l.Form(Joined)
	m := l.Nodes[0]

	l.Step("an upgrade obeys policy-rc.d", func(t *testing.T) {
		m.Write("/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n")
		before := m.agentPID()
		m.Install(Deb())
		assert.Equal(t, before, m.agentPID(), "the agent has restarted")
		m.Run("rm /usr/sbin/policy-rc.d")
	})
	l.Step("a removal stops an agent that is activating, and a reinstallation starts it", func(*testing.T) {
		const slow = "/run/systemd/system/earshot.service.d/slow.conf"
		m.Write(slow, "[Service]\nExecStartPost=/bin/sleep 80\n")
		m.Run("systemctl daemon-reload && systemctl restart --no-block earshot")
		m.Await("systemctl show --property=SubState earshot | grep =start-post")
		m.Run("dpkg --remove earshot && rm " + slow)
		m.lacksEarshot()
		m.Install(Deb())
		m.Run("systemctl is-active earshot")
		l.AwaitServed()
	})
	l.Step("an upgrade does not start a stopped agent", func(*testing.T) {
		m.Run("systemctl stop earshot")
		m.Install(Deb())
		m.Run("! pgrep -x earshot")
	})
	l.Step("a reinstallation does not start a disabled agent", func(*testing.T) {
		m.Run("systemctl disable earshot && dpkg --remove earshot")
		m.Install(Deb())
		m.Run("! pgrep -x earshot")
	})
}

// Debian's rpm runs the package's scripts as any other does.
func TestTheRPM(t *testing.T) {
	t.Parallel()
	built, _ := filepath.Glob(filepath.Join(filepath.Dir(Deb()), "earshot-*.rpm")) // the pattern is valid
	if len(built) != 1 {
		testenv.Missing(t, "there are %d rpms beside %s", len(built), Deb())
	}
	l := Start(t, Options{Nodes: 1, Bare: true})
	m := l.Nodes[0]
	rpm := m.Put(built[0])
	m.Run("rpm --install --nodeps " + rpm)
	l.Form(Joined)
	clients := l.Load(Traffic{Open: true})
	before := m.agentPID()
	m.Run("rpm --reinstall --nodeps " + rpm)
	m.awaitOtherAgent(before)
	if seen := clients.Stop(); !seen.Unnoticed() {
		t.Errorf("an upgrade: %v", seen)
	}
	m.Run("rpm --erase --nodeps earshot")
	m.lacksEarshot()
}

func TestMakeInstall(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 1, Suite: Debian13, Bare: true})
	m := l.Nodes[0]
	source, err := release.Root()
	require.NoError(l.t, err)
	// The machine has no internet, so Go and the modules come from the host.
	m.PowerOff()
	m.Borrow(source, "/root/earshot")
	for name, at := range map[string]string{"GOROOT": "/usr/local/go", "GOMODCACHE": "/root/go/pkg/mod", "GOCACHE": "/root/.cache/go-build"} {
		dir, err := exec.Command("go", "env", name).Output()
		require.NoError(l.t, err)
		m.Borrow(strings.TrimSpace(string(dir)), at)
	}
	m.Boot()
	const make = "GOPROXY=off GOFLAGS=-buildvcs=false make -C /root/earshot "
	m.Run(make + "install")
	m.Run(`zcat /usr/local/share/man/man8/earshot.8.gz | grep "Manage this machine's part"`)
	l.Form(Joined)
	l.AwaitServed()
	m.Reboot()
	l.AwaitServed()
	m.Run(make + "uninstall")
	m.lacksEarshot()
}
