package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// changes are steps that can be undone, the last one first.
type changes struct {
	steps []func()
	kept  []string // old files, under their new names
}

func (c *changes) undo() {
	for _, undo := range slices.Backward(c.steps) {
		undo()
	}
	c.steps = nil
}

// write writes a file beside its place and renames it. A file that is there with other content is kept
// under another name.
func (c *changes) write(path string, data []byte, mode fs.FileMode) error {
	was, err := os.ReadFile(path)
	if err == nil && bytes.Equal(was, data) {
		return os.Chmod(path, mode)
	}
	if err := c.makeFolder(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err == nil {
		if err := os.Rename(path, path+".old"); err != nil {
			return fmt.Errorf("keep the old file: %w", err)
		}
		c.steps, c.kept = append(c.steps, func() { _ = os.Rename(path+".old", path) }), append(c.kept, path+".old")
	}
	if err := replace(path, data, mode); err != nil {
		return err
	}
	c.steps = append(c.steps, func() { os.Remove(path) })
	return nil
}

// replace writes a file in one step.
func replace(path string, data []byte, mode fs.FileMode) error {
	next := path + ".new"
	f, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := writeAndRename(f, data, mode, path); err != nil {
		os.Remove(next)
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// writeAndRename closes the file in any case.
func writeAndRename(f *os.File, data []byte, mode fs.FileMode, path string) error {
	_, err := f.Write(data)
	if err := errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// makeFolder makes a folder that is missing.
func (c *changes) makeFolder(path string, mode fs.FileMode) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := os.MkdirAll(path, mode); err != nil {
		return fmt.Errorf("make folder: %w", err)
	}
	c.steps = append(c.steps, func() { os.Remove(path) })
	return nil
}
