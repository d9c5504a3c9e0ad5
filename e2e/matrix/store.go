package main

import (
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// A build is a program under test, and the outcomes of its plays. It keeps each record in a file, so a run goes on after
// an interruption, and a release is played only once.
type build struct {
	name, bin, dir string

	mu       sync.Mutex
	outcomes map[cell][]outcome
}

// An outcome is what the comparison needs of a record.
type outcome struct {
	findings []finding
	outage   time.Duration
}

// path has a hash of the cell's script and keys, so the records of other ones are not found.
func (b *build) path(c cell, play int) string {
	script := sha256.Sum256(fmt.Append(nil, c.script(), c.siteOptions().Init))
	return filepath.Join(b.dir, fmt.Sprintf("%s-%s-%.3x.%d.json.gz", c.Event, c.id(), script, play))
}

// load reads and judges the kept records of some cells. With fresh, it deletes them.
func (b *build) load(cells []cell, fresh bool) error {
	b.outcomes = map[cell][]outcome{}
	for _, c := range cells {
		for play := 0; ; play++ {
			r, err := b.read(c, play)
			if errors.Is(err, os.ErrNotExist) {
				break
			}
			if fresh {
				err = os.Remove(b.path(c, play))
			} else if err == nil {
				b.note(c, r)
			}
			if err != nil {
				return fmt.Errorf("%w: delete that file", err)
			}
		}
	}
	return os.MkdirAll(b.dir, 0o755)
}

func (b *build) read(c cell, play int) (r record, err error) {
	file, err := os.Open(b.path(c, play))
	if err != nil {
		return r, err
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		return r, fmt.Errorf("read %s: %w", file.Name(), err)
	}
	if err := json.NewDecoder(unpacked).Decode(&r); err != nil {
		return r, fmt.Errorf("read %s: %w", file.Name(), err)
	}
	return r, nil
}

// keep writes a whole file or none.
func (b *build) keep(c cell, r record) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	path := b.path(c, len(b.outcomes[c]))
	file, err := os.Create(path + ".partial")
	if err != nil {
		return err
	}
	packed, _ := gzip.NewWriterLevel(file, gzip.BestSpeed) // the level is valid
	if err := errors.Join(json.NewEncoder(packed).Encode(r), packed.Close(), file.Close()); err != nil {
		return err
	}
	b.note(c, r)
	return os.Rename(file.Name(), path)
}

func (b *build) note(c cell, r record) {
	b.outcomes[c] = append(b.outcomes[c], outcome{findings: judge(c, r), outage: r.outage(c)})
}

func (b *build) outcomesOf(c cell) outcomes {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.outcomes[c]
}

func (b *build) hasPlayed(c cell) bool { return len(b.outcomesOf(c)) > 0 }
