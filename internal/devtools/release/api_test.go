package release

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// apidiffVersion is pinned here and not in go.mod, whose versions of other modules it would raise.
const apidiffVersion = "v0.0.0-20261211212107-2c960c75c82f"

// allowed matches the lines of `apidiff -incompatible` that break no promise.
var allowed = regexp.MustCompile(strings.Join([]string{
	// The end-to-end tests and the test helpers.
	`^- (\./|package earshot/)(e2e|coordinator/sim|[\w/]+test)[./:]`,
	// A program of the build, which nobody could import.
	`^- package earshot/cmd/manual: removed$`,
	// A new method of an interface. Our interfaces only join our own packages.
	`: added( unexported method)?$`,
	// These fields have internal types, which no program can name. TestAProgramSetsTheDetectorsOfConfig sets them.
	`^- \./coordinator\.Config\.(Firewall|Handshakes|Segment): changed from earshot/coordinator/internal/\w+\.\w+ to earshot/coordinator/internal/detect/`,
	// This constant is the newest format, so it grows.
	`^- \./raftstore/cluster\.CommandFormat: value changed`,
}, "|"))

// breaks returns the lines of a report that break the promise.
func breaks(report string) []string {
	return slices.DeleteFunc(strings.Split(report, "\n"), func(line string) bool {
		return line == "" || allowed.MatchString(line)
	})
}

// installAPIDiff builds apidiff into bin/, unless it is there.
func installAPIDiff(t *testing.T, root string) string {
	t.Helper()
	dir := filepath.Join(root, "bin", "apidiff-"+apidiffVersion)
	path := filepath.Join(dir, "apidiff")
	if _, err := os.Stat(path); err == nil {
		return path
	}
	require.NoError(t, testenv.MkdirAll(dir))
	cmd := exec.Command("go", "install", "golang.org/x/exp/cmd/apidiff@"+apidiffVersion)
	cmd.Env = append(os.Environ(), "GOBIN="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		testenv.Missing(t, "cannot fetch apidiff: %v: %s", err, out)
	}
	return path
}

// Go programs that compile with 0.3.0 or a later release compile with this version.
func TestNoExportedNameIsGoneOrChanged(t *testing.T) {
	root, err := Root()
	require.NoError(t, err)
	apidiff := installAPIDiff(t, root)
	current := filepath.Join(t.TempDir(), "api") // it takes long to read, so all comparisons share it
	write := exec.Command(apidiff, "-m", "-w", current, "earshot")
	write.Dir = root
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("apidiff: %v\n%s", err, out)
	}
	for _, commit := range All()[slices.Index(All(), Third):] {
		t.Run(commit, func(t *testing.T) {
			// The latest release has passed this test, so it has all names of the earlier ones.
			if testing.Short() && commit != Latest {
				t.Skip("a long test: run it with make stories")
			}
			compareAPI(t, apidiff, current, commit)
		})
	}
}

func compareAPI(t *testing.T, apidiff, current, commit string) {
	released, err := Derive(commit, "api-"+commit+"-"+apidiffVersion, func(output string) *exec.Cmd {
		return exec.Command(apidiff, "-m", "-w", output, "earshot")
	})
	if errors.Is(err, ErrNoHistory) {
		testenv.Missing(t, "%v", err)
	}
	require.NoError(t, err)
	var stderr bytes.Buffer
	cmd := exec.Command(apidiff, "-m", "-incompatible", released, current)
	cmd.Stderr = &stderr
	report, err := cmd.Output()
	require.NoError(t, err, "apidiff:\n%s", &stderr)
	if lines := breaks(string(report)); len(lines) > 0 {
		t.Errorf("exported names of release %s are gone or changed:\n%s", commit, strings.Join(lines, "\n"))
	}
}

func TestWhichChangesBreakThePromise(t *testing.T) {
	for line, want := range map[string]bool{
		"- ./hashmode.Parse: removed":                                  true,
		"- ./nft.(*Plane).Apply: changed from func() to func() error":  true,
		"- ./coordinator/status.Latest: removed":                       true,
		"- ./raftstore/cluster.MaxVoters: value changed from 5 to 7":   true,
		"- package earshot/coordinator/doctor: removed":                true,
		"- ./coordinator.Config.Segment: removed":                      true,
		"- ./coordinator/lease.Kernel.Renew: added":                    false,
		"- ./e2e/lab.Build: removed":                                   false,
		"- ./nft/nfttest.Main: removed":                                false,
		"- package earshot/e2e/load: removed":                          false,
		"- ./raftstore/cluster.CommandFormat: value changed from 5 to": false,
	} {
		assert.Equal(t, want, len(breaks(line)) > 0, "%q breaks the promise", line)
	}
}
