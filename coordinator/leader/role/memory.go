package role

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// Disk keeps what only this node knows of its roles.
type Disk interface {
	Roles() []byte
	SetRoles([]byte) error
}

// Memory has this node's records, by service. The zero value is empty.
type Memory struct {
	changed chan struct{}

	mu      sync.Mutex
	records map[string]Record
}

// Recall returns what earlier agents have saved. If nothing is saved, the node has no claim and has never been a
// replica.
func Recall(disk Disk, log *slog.Logger) *Memory {
	m := &Memory{changed: make(chan struct{}, 1)}
	saved := disk.Roles()
	if len(saved) == 0 {
		return m
	}
	if err := json.Unmarshal(saved, &m.records); err != nil {
		log.Warn("cannot read for which services this node was active", "error", err)
		m.records = nil
	}
	return m
}

// Of returns the record of a service.
func (m *Memory) Of(service string) Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.records[service]
}

// All returns a copy of all records.
func (m *Memory) All() map[string]Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.records)
}

// Change edits the record of a service. It does not wait for the disk, because serving needs none.
func (m *Memory) Change(service string, edit func(*Record)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.records[service]
	edit(&r)
	switch {
	case r == m.records[service]:
		return
	case r == Record{}:
		delete(m.records, service)
	case m.records == nil:
		m.records = map[string]Record{service: r}
	default:
		m.records[service] = r
	}
	protocol.Signal(m.changed)
}

// KeepBars drops all records but the bars, and returns what is to be saved. Call it when the node gives up its history
// (P41): the records count in the indices of the lost log.
func (m *Memory) KeepBars(lost *cluster.State, node string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.records
	m.records = map[string]Record{}
	for name, v := range lost.Services {
		if before[name].Barred || slices.Contains(v.Barred, node) {
			m.records[name] = Record{Barred: true}
		}
	}
	data, _ := json.Marshal(m.records) // numbers always encode
	return data
}

// saveRetry is the pause after a failed write.
const saveRetry = time.Second

// Run saves each change until ctx ends, and then what is left.
func (m *Memory) Run(ctx context.Context, disk Disk, log *slog.Logger) error {
	var trouble protocol.Trouble
	var retry <-chan time.Time
	for ends := false; !ends; {
		select {
		case <-ctx.Done():
			if len(m.changed) == 0 && retry == nil {
				return nil
			}
			ends = true
		case <-m.changed:
		case <-retry:
		}
		data, _ := json.Marshal(m.All()) // numbers always encode
		err := disk.SetRoles(data)
		isNew := trouble.Note(err)
		retry = nil
		if err == nil {
			continue
		}
		retry = time.After(saveRetry)
		if isNew {
			log.Warn("cannot save for which services this node is active", "error", err)
		}
	}
	return nil
}
