package setup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// What a set-up has written goes when it is undone, and what was there before comes back.
func TestUndo(t *testing.T) {
	dir := t.TempDir()
	there, missing := filepath.Join(dir, "there"), filepath.Join(dir, "folder", "missing")
	require.NoError(t, os.WriteFile(there, []byte("old"), 0o644))
	var c changes
	for _, path := range []string{there, missing} {
		require.NoError(t, c.write(path, []byte("new"), 0o600))
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm(), path)
	}
	c.undo()
	if text, err := os.ReadFile(there); string(text) != "old" {
		t.Errorf("%s has %q, %v", there, text, err)
	}
	if left, err := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("left: %v, %v", left, err)
	}
}
