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
		if err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("%s: %v, %v", path, info, err)
		}
	}
	c.undo()
	if text, err := os.ReadFile(there); string(text) != "old" {
		t.Errorf("%s has %q, %v", there, text, err)
	}
	if left, err := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("left: %v, %v", left, err)
	}
}
