package main

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// A workspace is a source tree, and a directory for all that its builds and tests write.
type workspace struct{ root, temp string }

// copySource fills the workspace from a checkout. Unlike an overlay, a copy also takes the files that failing tests
// write, and does not conflict with the overlay of internal/devtools/seeded.
func (w workspace) copySource(checkout string) error {
	source := os.DirFS(checkout)
	return fs.WalkDir(source, ".", func(path string, entry fs.DirEntry, err error) error {
		needless := path == "bin" || path != "." && strings.HasPrefix(path, ".")
		switch {
		case err != nil:
			return err
		case entry.IsDir() && needless:
			return fs.SkipDir
		case entry.IsDir():
			return os.MkdirAll(filepath.Join(w.root, path), 0o755)
		case needless || !entry.Type().IsRegular():
			return nil
		}
		data, err := fs.ReadFile(source, path)
		if err != nil {
			return err
		}
		return w.write(path, data)
	})
}

func (w workspace) write(path string, data []byte) error {
	return os.WriteFile(filepath.Join(w.root, path), data, 0o644)
}

// command runs in a directory of the source. The end of ctx kills it with its children.
func (w workspace) command(ctx context.Context, dir, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = filepath.Join(w.root, dir)
	// With -trimpath, the copy shares Go's build cache with the checkout.
	cmd.Env = append(cmd.Environ(), "TMPDIR="+w.temp, "CGO_ENABLED=0", "GOFLAGS=-trimpath "+os.Getenv("GOFLAGS"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}
