package packages

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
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
	require.NoError(t, err)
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
	out, err := exec.Command("lintian", "--fail-on", "error", built("deb")).CombinedOutput()
	t.Logf("%s", out)
	assert.NoError(t, err)
}

func TestEachWayOfInstallingBringsTheLicences(t *testing.T) {
	needPackages(t)
	for _, c := range []struct{ unpack, from, file, text string }{
		{unpack: `dpkg-deb --extract "$0" "$1"`, from: built("deb"), file: copyright, text: "/usr/share/common-licenses/MPL-2.0"},
		{unpack: `rpm2cpio "$0" | cpio -idm --quiet -D "$1"`, from: built("rpm"), file: "/usr/share/licenses/earshot/copyright", text: fullMPL},
		{unpack: `make -C "$0" install PREFIX=/usr DESTDIR="$1"`, from: filepath.Join(os.Getenv(envBuild), "source"), file: copyright, text: fullMPL},
	} {
		root := t.TempDir()
		if out, err := exec.Command("sh", "-c", c.unpack, c.from, root).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", c.unpack, err, out)
		}
		hasLicences(t, root+"/usr/bin/earshot", root+c.file, c.text)
		if out, err := exec.Command(root+"/usr/bin/earshot", "version").Output(); !strings.HasPrefix(string(out), "earshot v"+release+" ") {
			t.Errorf("%s: the version is %s, %v", c.from, out, err)
		}
	}
}

func TestVersionsSortInTheOrderOfTheirCommits(t *testing.T) {
	dpkg, err := testenv.Find("dpkg")
	if err != nil {
		testenv.Missing(t, "this machine has no dpkg")
	}
	older := "0~"
	for _, described := range []string{"devel", "d316618", "v1.0.0-rc1", "v1.0.0-rc1-3-gabc1234", "1.0.0", "v1.0.0-2-gfffffff", "v1.0.0-10-g0000000", "v1.0.1"} {
		out, err := exec.Command("../../cmd/earshot/package/version", described).Output()
		require.NoError(t, err, described)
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
