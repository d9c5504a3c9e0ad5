package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"earshot/e2e/lab"
)

var joinLine = regexp.MustCompile(`(?m)^  sudo earshot (join \S+ \S+)$`)

// Three machines get the package, become a cluster, and are upgraded in the same second. Then one
// loses its package, gets it back, and loses it for good. The clients notice nothing.
func TestTheDebianPackage(t *testing.T) {
	l, all := newMachines(t, 3)
	onAll := func(do func(*machine) error) {
		t.Helper()
		var group errgroup.Group
		for _, m := range all {
			group.Go(func() error { return do(m) })
		}
		if err := group.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	install := func(version string) func(*machine) error {
		return func(m *machine) error { return m.apt("install", m.put(built(version, "deb"))) }
	}
	onAll(install(release))
	for i, m := range all {
		if m.has("/run/agent.pid") || m.has("/etc/earshot") {
			t.Errorf("the package starts or sets up %s by itself", m.Name)
		}
		command := []string{"init", address, "80"}
		if i > 0 {
			invitation := joinLine.FindStringSubmatch(all[0].does("earshot", "invite"))
			if invitation == nil {
				t.Fatal("no invitation")
			}
			command = strings.Fields(invitation[1])
		}
		t.Log(m.does(append(append([]string{"earshot"}, command...), "--node", m.Name)...))
	}
	answer(t, all...)
	hasLicences(t, all[0].path("/usr/bin/earshot"), all[0].path(copyright), "/usr/share/common-licenses/MPL-2.0")

	finish := requests(t, l)
	before := all[0].does("cat", "/run/agent.pid")
	onAll(install(upgrade))
	if version := all[0].does("earshot", "version"); !strings.HasPrefix(version, "earshot v"+upgrade+" ") {
		t.Errorf("after the upgrade: %s", version)
	}
	if all[0].does("cat", "/run/agent.pid") == before {
		t.Error("the agent of before the upgrade still runs")
	}
	answer(t, all...)

	last := all[2]
	if err := last.apt("remove", "earshot"); err != nil {
		t.Fatal(err)
	}
	answer(t, all[:2]...)
	empty(t, last)
	if !last.has("/etc/earshot/key") || !last.has("/var/lib/earshot") {
		t.Error("the removal deleted the node's key or state")
	}
	if err := install(upgrade)(last); err != nil {
		t.Fatal(err)
	}
	lab.Eventually(t, settled, "the node comes back", func() error {
		_, err := last.try("earshot", "in")
		return err
	})
	answer(t, all...)
	if err := last.apt("purge", "earshot"); err != nil {
		t.Fatal(err)
	}
	answer(t, all[:2]...)
	finish()
	empty(t, last)
	for _, left := range []string{"/etc/earshot", "/var/lib/earshot", "/usr/share/doc/earshot", enabledLink} {
		if last.has(left) {
			t.Errorf("the purge left %s", left)
		}
	}
}

// empty demands that a machine has no program and no rules of Earshot.
func empty(t *testing.T, m *machine) {
	t.Helper()
	tables, err := m.Tables()
	if err != nil {
		t.Fatal(err)
	}
	if len(tables) > 0 || m.has("/usr/bin/earshot") || m.has("/usr/local/bin/earshot") {
		t.Errorf("%s still has tables %v or the program", m.Name, tables)
	}
}

// serves makes a machine the first node, and has it answer.
func serves(t *testing.T, l *lab.Lab, m *machine) {
	t.Helper()
	m.does("earshot", "init", address, "80", "--node", m.Name)
	answer(t, m)
	requests(t, l)()
}

func TestTheFilesOfTheRPM(t *testing.T) {
	l, all := newMachines(t, 1)
	m := all[0]
	unpack := exec.Command("sh", "-c", `rpm2cpio "$0" | cpio -idm --quiet -D "$1"`, built(release, "rpm"), m.root)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	hasLicences(t, m.path("/usr/bin/earshot"), m.path("/usr/share/licenses/earshot/copyright"), fullMPL)
	serves(t, l, m)
}

func TestMakeInstallOfAClone(t *testing.T) {
	l, all := newMachines(t, 1)
	m := all[0]
	clone := exec.Command("git", "clone", "-q", "file://"+filepath.Join(os.Getenv(envBuild), "source"), m.path("/root/earshot"))
	if out, err := clone.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	// The machine has no network, so Go and the modules come from the host.
	settings := []string{"env", "GOPROXY=off", "GOFLAGS=-buildvcs=false"}
	for name, at := range map[string]string{"GOROOT": "/usr/local/go", "GOMODCACHE": "/go/modules", "GOCACHE": "/go/cache"} {
		dir, err := exec.Command("go", "env", name).Output()
		if err != nil {
			t.Fatal(err)
		}
		m.bind(strings.TrimSpace(string(dir)), at)
		settings = append(settings, name+"="+at)
	}
	make := append(settings, "make", "-C", "/root/earshot")
	m.does(append(make, "install")...)
	hasLicences(t, m.path("/usr/local/bin/earshot"), m.path("/usr/local/share/doc/earshot/copyright"), fullMPL)
	if page := m.does("zcat", "/usr/local/share/man/man8/earshot.8.gz"); !strings.Contains(page, "Manage this machine's part") {
		t.Errorf("man earshot:\n%s", page)
	}
	serves(t, l, m)
	m.does(append(make, "uninstall")...)
	empty(t, m)
}
