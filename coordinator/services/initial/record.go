package initial

import (
	"context"
	"log/slog"
	"path/filepath"
	"reflect"
	"sync"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/jsonfile"
	"earshot/raftstore/cluster"
)

// recordFile is in the data directory, while the config has initial entries. A release that lacks it ignores it.
const recordFile = "initial.json"

// Record remembers a node's initial entries across restarts of its agent.
type Record struct {
	path    string // empty for an agent without a data directory
	log     *slog.Logger
	changed chan struct{}

	mu   sync.Mutex
	seen seen // replaced as a whole, never written to
}

// Open reads the record. If there is none, or it is damaged, the config's entries count as unedited.
func Open(dataDir string, entries []cluster.Definition, log *slog.Logger) *Record {
	r := &Record{log: log, changed: make(chan struct{}, 1), seen: seen{}}
	if dataDir != "" {
		r.path = filepath.Join(dataDir, recordFile)
	}
	saved, err := jsonfile.Read[seen](r.path)
	if err == nil {
		r.seen = saved
		return r
	}
	first := seen{}
	for _, entry := range entries {
		first[entry.Name] = entry
	}
	r.remember(first)
	return r
}

// Ignored has a warning for each entry with an edit that has no effect. It never waits for the disk.
func (r *Record) Ignored(entries []cluster.Definition, st *cluster.State) []warning.Warning {
	r.mu.Lock()
	defer r.mu.Unlock()
	var services map[string]cluster.Definition
	if len(entries) > 0 {
		services = st.InEffect()
	}
	next, ignored := r.seen.compare(entries, services)
	r.remember(next)
	return ignored
}

func (r *Record) remember(next seen) {
	if !reflect.DeepEqual(r.seen, next) {
		r.seen = next
		protocol.Signal(r.changed)
	}
}

// Run saves the record after each change, until ctx ends.
func (r *Record) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.changed:
		}
		err := r.save()
		if err != nil {
			r.log.Warn("cannot save the config's initial services: the status may miss an edit of them", "error", err)
		}
	}
}

func (r *Record) save() error {
	r.mu.Lock()
	all := r.seen
	r.mu.Unlock()
	if r.path == "" {
		return nil
	}
	return jsonfile.Write(r.path, all)
}
