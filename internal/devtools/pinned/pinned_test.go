package pinned

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func matches(t *testing.T, pattern string) [][]string {
	t.Helper()
	list, err := os.ReadFile("doc.go")
	require.NoError(t, err)
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(string(list), -1)
	require.GreaterOrEqual(t, len(found), 2, "lines like %s in doc.go", pattern)
	return found
}

func TestTheBuildUsesTheCheckedVersions(t *testing.T) {
	for _, m := range matches(t, `(?m)^// # (\S+) (v\S+)$`) {
		module, checked := m[1], m[2]
		// Not go.mod's text: another module or a replace line can change the version.
		out, err := exec.Command("go", "list", "-m", "-f", "{{.Version}}{{with .Replace}} => {{.}}{{end}}", module).Output()
		require.NoError(t, err, "go list -m %s", module)
		if used := strings.TrimSpace(string(out)); used != checked {
			t.Errorf("the build uses %s %s, but we rely on internals of %s: go through the list in internal/devtools/pinned/doc.go", module, used, checked)
		}
	}
}

func TestTheListedFilesExist(t *testing.T) {
	for _, m := range matches(t, `(?m)^//   - (\S+\.go):`) {
		_, err := os.Stat(filepath.Join("..", "..", "..", m[1]))
		assert.NoError(t, err)
	}
}
