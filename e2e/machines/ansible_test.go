//go:build machines

package machines

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"earshot/coordinator/protocol"
	"earshot/internal/devtools/testenv"

	"github.com/stretchr/testify/assert"
)

const (
	playbook      = "cd " + home + " && ansible-playbook -i hosts earshot.yml"
	patchPlaybook = "cd " + home + " && ansible-playbook -i hosts patch.yml"
)

// keepOn boots each machine that has shut down, as its firmware would after a reboot.
func keepOn(machines []*Machine) (boots *atomic.Int32, stop func()) {
	boots = new(atomic.Int32)
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		for protocol.Pause(ctx, pause) {
			for _, m := range machines {
				if !m.On() {
					boots.Add(1)
					m.PowerOn()
				}
			}
		}
	})
	return boots, func() { cancel(); watching.Wait() }
}

// offerUpdate puts a new version of an installed package into the machines' repositories. script runs at its installation.
func offerUpdate(machines []*Machine, version int, script string) {
	for _, m := range machines {
		m.write("/run/update/DEBIAN/postinst", "#!/bin/sh\n", 0o755)
		build := func(version int) {
			m.Write("/run/update/DEBIAN/control", fmt.Sprintf("Package: site\nVersion: %d\nArchitecture: all\nMaintainer: test\nDescription: test\n", version))
			m.Run(fmt.Sprintf("chmod -R 755 /run/update && dpkg-deb --build /run/update /srv/debs/site%d.deb", version))
		}
		build(version - 1)
		m.Run(fmt.Sprintf("dpkg --install /srv/debs/site%d.deb", version-1))
		m.Append("/run/update/DEBIAN/postinst", script+"\n")
		build(version)
		m.Run(fmt.Sprintf(`cd /srv/debs && f=site%d.deb && { dpkg-deb --field $f; printf 'Filename: ./%%s\nSize: %%s\nSHA256: %%.64s\n\n' $f $(stat -c %%s $f) "$(sha256sum $f)"; } >>Packages`, version))
	}
}

// refusesMistakes commits wrong files of services. Each play must fail, and change nothing.
func refusesMistakes(t *testing.T, admin, node *Machine) {
	t.Helper()
	const file = home + "/services.yaml"
	good, before := admin.Read(file), node.Run("earshot service export")
	for wrong, want := range map[string]string{
		strings.Replace(good, "ports:", "prots:", 1):                     "prots: unknown key",
		good + "  api: {address: " + Gateway + "/24, ports: [tcp/80]}\n": "has " + Gateway + " already",
		strings.Replace(good, `127.0.0.1/"`, `127.0.0.1/typo"`, 1):       "no node would serve web",
	} {
		admin.Write(file, wrong)
		testenv.Contains(t, setupFails(t, admin, playbook), want)
		assert.Equal(t, before, node.Run("earshot service export"))
	}
	admin.Write(file, good)
}

// repack makes a later version of the package. change may edit its files.
func repack(admin *Machine, version, change, deb string) {
	admin.Run("cd " + home + " && rm -rf deb && dpkg-deb --raw-extract earshot.deb deb && (cd deb && " + change + ") && " +
		"sed -i 's/^Version:.*/Version: " + version + "/' deb/DEBIAN/control && dpkg-deb -Znone --build deb " + deb)
}

// The fourth machine runs Ansible.
func TestTheAnsibleGuide(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 4, Bare: true})
	nodes, admin := l.Nodes[:3], l.Nodes[3]
	admin.Run("mv " + admin.Put(Deb()) + " " + home + "/earshot.deb")
	repack(admin, "90", "true", "earshot-new.deb")
	l.Each(func(m *Machine) { aptInstall(m, "openssh-server python3-apt") })
	admin.Run("ssh-keygen -q -t ed25519 -N '' -f " + home + "/.ssh/id_ed25519")
	for _, m := range nodes {
		m.Write(home+"/.ssh/authorized_keys", admin.Read(home+"/.ssh/id_ed25519.pub"))
		m.Run("systemctl enable --now ssh")
		admin.Run("ssh -o StrictHostKeyChecking=accept-new " + m.Addr + " true")
	}
	admin.Write(home+"/ansible.cfg", "[ssh_connection]\npipelining = true\n") // saves half of the time

	var clients *Clients
	// agents counts how often the nodes' agents have started.
	agents := func(want int) {
		t.Helper()
		for _, m := range nodes {
			if got := strings.Count(m.Journal("--unit=earshot"), "Started earshot.service"); got != want {
				t.Errorf("the agent of %s has started %d times, want %d", m.Name, got, want)
			}
		}
	}
	version := func(want string, machines ...*Machine) {
		t.Helper()
		for _, m := range machines {
			if got := m.Run("dpkg-query --show --showformat='${Version}' earshot"); got != want {
				t.Errorf("%s has version %s, want %s", m.Name, got, want)
			}
		}
	}
	changesNothing := func(playbook string) {
		t.Helper()
		if out := admin.Run(playbook); len(regexp.MustCompile(`(?m)^192\S+ .* changed=0 `).FindAllString(out, -1)) != len(nodes) {
			t.Errorf("a second run changes something:\n%s", out)
		}
	}
	served := func() {
		t.Helper()
		if seen := clients.Stop(); len(seen.Failed)+len(seen.Broken) > 0 {
			t.Errorf("clients saw %v", seen)
		}
	}
	reboots, stopRebooting := keepOn(nodes)
	defer stopRebooting()
	r := pageRunner{t: t, machines: map[string]*Machine{"admin": admin}}
	r.manualSteps = map[string]func(){
		"all nodes serve, and a second run changes nothing": func() {
			l.AwaitShares(nodes...)
			l.AwaitServed(nodes...)
			clients = l.Load(Traffic{Open: true})
			changesNothing(playbook)
		},
		"the service has changed, and no agent has restarted": func() {
			assert.Equal(t, "sourceip-sourceport", l.AwaitShares(nodes...).Services[0].Hash, "the hash")
			setupHas(t, r.last, "changed=1 ")
			agents(1)
			refusesMistakes(t, admin, nodes[0])
		},
		"all agents have restarted": func() {
			version("90", nodes...)
			agents(2)
			admin.Append(home+"/earshot.yaml.j2", "restart_lease: 20s\nservices: {web: {check: {exec: pidof nginx}}}\n")
			admin.Run(playbook)
			agents(3)
			changesNothing(playbook)
			served()
		},
		"the nodes have updates": func() {
			offerUpdate(nodes, 1, "true")
			clients = l.Load(Traffic{Downloads: true}) // a connection that stays open would last for the whole drain
		},
		"all nodes have rebooted": func() {
			assert.EqualValues(t, 3, reboots.Load(), "reboots")
			changesNothing(patchPlaybook)
		},
	}
	r.follow("ansible.md")

	l.Logf("nginx does not start again on the second node")
	offerUpdate(nodes, 2, `[ "$(uname -n)" != n2 ] || echo broken >/etc/nginx/conf.d/broken.conf`)
	testenv.Contains(t, setupFails(t, admin, patchPlaybook), "n2 does not serve after")
	assert.EqualValues(t, 5, reboots.Load(), "reboots")
	testenv.Contains(t, setupFails(t, nodes[2], "earshot out --min-nodes 2"), "too few nodes would be left")
	l.AwaitShares(nodes[0], nodes[2])
	served()
	nodes[1].Run("rm /etc/nginx/conf.d/broken.conf && systemctl start nginx && earshot in --wait")

	repack(admin, "91", "cp /usr/bin/false usr/bin/earshot", "earshot.deb")
	if out, err := admin.Try(playbook); err == nil {
		t.Errorf("the playbook passes with an agent that does not start:\n%s", out)
	}
	version("91", nodes[0])
	version("90", nodes[1:]...)
}
