package packages

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"strings"
	"testing"

	"earshot/internal/testenv"
)

const (
	copyright = "/usr/share/doc/earshot/copyright"
	fullMPL   = "Covered Software is provided under this License"
)

// hasLicences demands that a file names each module that is linked into a program, and has a text.
func hasLicences(t *testing.T, program, file, text string) {
	t.Helper()
	info, err := buildinfo.ReadFile(program)
	if err != nil || len(info.Deps) == 0 {
		t.Fatalf("no modules in %s: %v", program, err)
	}
	licences, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{text, "The Go standard library"}
	for _, module := range info.Deps {
		want = append(want, " "+module.Path+"@"+module.Version+": ")
	}
	for _, w := range want {
		if !strings.Contains(string(licences), w) {
			t.Errorf("%s lacks %q", file, w)
		}
	}
}

func TestLintianReportsNoError(t *testing.T) {
	needPackages(t)
	out, err := exec.Command("lintian", "--fail-on", "error", built(release, "deb")).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// The scripts start and stop the agent as the administrator has chosen, whatever state it is in.
func TestTheScriptsFollowDebianPolicy(t *testing.T) {
	_, all := newMachines(t, 1)
	m := all[0]
	deb := m.put(built(release, "deb"))
	install := func() { m.does("dpkg", "--install", deb) } // over the same version it is an upgrade
	expect := func(when string, want bool) {
		t.Helper()
		if _, err := m.try("sh", "-c", `grep -q '^State:.[^Z]' /proc/$(cat /run/agent.pid)/status`); (err == nil) != want {
			t.Fatalf("%s: the agent runs: %t, want %t", when, err == nil, want)
		}
	}
	install()
	m.does("earshot", "init", address, "80", "--node", m.Name)
	answer(t, m)

	m.does("sh", "-c", `printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d`)
	before := m.does("cat", "/run/agent.pid")
	install()
	if m.does("cat", "/run/agent.pid") != before {
		t.Error("an upgrade restarts the agent although policy-rc.d forbids it")
	}
	m.does("rm", "/usr/sbin/policy-rc.d")

	m.does("touch", "/run/activating")
	m.does("dpkg", "--remove", "earshot")
	expect("after the removal of an agent that is activating", false)
	empty(t, m)
	install()
	expect("after a reinstallation", true)
	answer(t, m)

	m.does("systemctl", "stop", "earshot")
	install()
	expect("after the upgrade of a stopped agent", false)

	m.does("systemctl", "disable", "earshot")
	m.does("dpkg", "--remove", "earshot")
	install()
	expect("after the reinstallation of a disabled agent", false)
}

func TestVersionsSortInTheOrderOfTheirCommits(t *testing.T) {
	dpkg, err := testenv.Find("dpkg")
	if err != nil {
		testenv.Missing(t, "this machine has no dpkg")
	}
	older := "0~"
	for _, described := range []string{"devel", "d316618", "v1.0.0-rc1", "v1.0.0-rc1-3-gabc1234", "1.0.0", "v1.0.0-2-gfffffff", "v1.0.0-10-g0000000", "v1.0.1"} {
		out, err := exec.Command("../../cmd/earshot/package/version", described).Output()
		if err != nil {
			t.Fatalf("%s: %v", described, err)
		}
		version := strings.TrimSpace(string(out))
		if out, err := exec.Command(dpkg, "--compare-versions", older, "lt", version).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("%s is not newer than %s: %v %s", version, older, err, out)
		}
		older = version
	}
	if out, err := exec.Command("../../cmd/earshot/package/version", "1.0 beta").CombinedOutput(); err == nil {
		t.Errorf("a version with a space gives %s", out)
	}
}
