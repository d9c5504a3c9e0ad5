package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A firewall that was saved while the agent ran has Earshot's tables in it.
func TestSavedRules(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"saved": "table inet filter {\n}\ntable netdev earshot { # handle 7\n}\n",
		"own":   "# table netdev earshot\ntable inet filter { comment \"earshot\"\n}\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	found := savedRules(filepath.Join(dir, "none"), filepath.Join(dir, "own"), filepath.Join(dir, "saved"))
	if len(found) != 1 || found[0].What[:len(dir)+6] != filepath.Join(dir, "saved") {
		t.Errorf("found %+v", found)
	}
}
