package config

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/fsnotify/fsnotify"
)

// watchQuiet is how long a changed file must stay the same, because editors write in several
// steps.
const watchQuiet = 300 * time.Millisecond

// Watch calls changed when the content of the file has changed, until ctx ends. It watches
// the directories, because a new file or link may replace the old one.
func Watch(ctx context.Context, file string, log *slog.Logger, changed func()) error {
	w, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("watch_config: %w", err)
	}
	defer w.Close()
	watched := func() error {
		dirs := []string{filepath.Dir(file)}
		if target, err := filepath.EvalSymlinks(file); err == nil {
			dirs = append(dirs, filepath.Dir(target))
		}
		for _, dir := range dirs {
			if err := w.Add(dir); err != nil {
				return fmt.Errorf("watch_config: watch %s: %w", dir, err)
			}
		}
		return nil
	}
	if err := watched(); err != nil {
		return err
	}
	unsure := func(err error) {
		log.Warn("may miss changes of the config file: run `earshot reload` after a change", "error", err)
	}
	last, _ := readLimited(file)
	quiet := time.NewTimer(0)
	defer quiet.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.Events:
			quiet.Reset(watchQuiet)
		case err := <-w.Errors:
			unsure(err)
		case <-quiet.C:
			if err := watched(); err != nil { // a link may lead elsewhere now
				unsure(err)
			}
			now, err := readLimited(file) // it may be missing for a moment
			if (err == nil || errors.Is(err, errTooLarge)) && !bytes.Equal(now, last) {
				last = now
				changed()
			}
		}
	}
}
