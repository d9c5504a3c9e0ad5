//go:build machines

package machines

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const playbook = "cd " + home + " && ansible-playbook -i hosts earshot.yml"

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
		m.Run("systemctl start ssh")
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
	changesNothing := func() {
		t.Helper()
		if out := admin.Run(playbook); len(regexp.MustCompile(`changed=0 `).FindAllString(out, -1)) != len(nodes) {
			t.Errorf("a second run changes something:\n%s", out)
		}
	}
	r := pageRunner{t: t, machines: map[string]*Machine{"admin": admin}}
	r.manualSteps = map[string]func(){
		"all nodes serve, and a second run changes nothing": func() {
			l.AwaitShares(nodes...)
			l.AwaitServed(nodes...)
			clients = l.Load(Traffic{Open: true})
			changesNothing()
		},
		"the service has changed, and no agent has restarted": func() {
			assert.Equal(t, "sourceip-sourceport", l.AwaitShares(nodes...).Services[0].Hash, "the hash")
			setupHas(t, r.last, "changed=1 ")
			agents(1)
		},
		"all agents have restarted": func() { version("90", nodes...); agents(2) },
	}
	r.follow("recipes.md#Ansible")

	admin.Append(home+"/earshot.yaml.j2", "restart_lease: 20s\n")
	admin.Run(playbook)
	agents(3)
	changesNothing()
	if seen := clients.Stop(); len(seen.Failed)+len(seen.Broken) > 0 {
		t.Errorf("clients saw %v", seen)
	}

	repack(admin, "91", "cp /usr/bin/false usr/bin/earshot", "earshot.deb")
	if out, err := admin.Try(playbook); err == nil {
		t.Errorf("the playbook passes with an agent that does not start:\n%s", out)
	}
	version("91", nodes[0])
	version("90", nodes[1:]...)
}
