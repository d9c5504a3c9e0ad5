package testenv

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// MkdirAll creates a directory in the checkout, with the owner of its parent. So after a run under sudo, the user
// can replace and remove root's files in it.
func MkdirAll(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := errors.Join(MkdirAll(filepath.Dir(dir)), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	parent, err := os.Stat(filepath.Dir(dir))
	if err != nil {
		return err
	}
	if owner, ok := parent.Sys().(*syscall.Stat_t); ok {
		_ = os.Lchown(dir, int(owner.Uid), int(owner.Gid)) // only root may, and only root needs to
	}
	return nil
}
