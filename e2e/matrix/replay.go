package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
)

// replay plays one cell with all builds side by side, and tells each play. It keeps no record.
func (o options) replay(ctx context.Context, w io.Writer, c cell, builds []*build) error {
	fmt.Fprintln(w, c.id(), c)
	if o.kept {
		builds = slices.DeleteFunc(builds, func(b *build) bool { return !b.hasPlayed(c) && b != builds[0] })
	}
	records := make([]record, len(builds))
	var sideBySide errgroup.Group
	for i, b := range builds {
		sideBySide.Go(func() (err error) {
			if o.kept {
				records[i], err = b.read(c, 0)
				return err
			}
			var logs string
			records[i], logs, err = playCell(ctx, c, b.bin)
			return errors.Join(err, os.WriteFile(o.logOf(b), []byte(logs), 0o644))
		})
	}
	if err := sideBySide.Wait(); err != nil {
		return err
	}
	for i, b := range builds {
		fmt.Fprintf(w, "\n== %s\n", b.name)
		writeTimeline(w, c, records[i])
		if !o.kept {
			fmt.Fprintf(w, "the agents' logs: %s\n", o.logOf(b))
		}
	}
	if s := gravestUnexcused(judge(c, records[0])); s != holds {
		return fmt.Errorf("the cell fails today: %s", s)
	}
	return nil
}

func (o options) logOf(b *build) string {
	return filepath.Join(filepath.Dir(o.list), "matrix-"+b.name+".log")
}
