package testenv

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRootsDirectoriesBelongToTheOwnerOfTheCheckout(t *testing.T) {
	const user = 54321
	checkout := t.TempDir()
	if err := os.Chown(checkout, user, user); err != nil {
		t.Skip("this needs root")
	}
	require.NoError(t, MkdirAll(filepath.Join(checkout, "bin/logs")))
	for _, dir := range []string{"bin", "bin/logs"} {
		var info syscall.Stat_t
		if err := syscall.Stat(filepath.Join(checkout, dir), &info); err != nil || info.Uid != user {
			t.Errorf("%s belongs to %d (%v)", dir, info.Uid, err)
		}
	}
}
