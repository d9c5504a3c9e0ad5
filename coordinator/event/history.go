package event

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/internal/supervisor"
	"earshot/internal/text/words"
)

const (
	// MaxHistory is the maximum size of a history as lines of JSON, in bytes. Older events are dropped.
	MaxHistory = 1 << 20
	// maxText is the maximum length of a reason and of a list of buckets in a history. Without it, a few
	// events could displace all others.
	maxText = 1024
	// retryInterval is the time until a failed write is tried again, if no event comes first.
	retryInterval = 30 * time.Second
	// flushTimeout is how long a stopping agent lets the last write run.
	flushTimeout = 50 * time.Millisecond
)

// History keeps the latest events in memory, and a copy in a file. Only one goroutine touches the
// disk, and it holds no lock meanwhile: a slow, full or hung disk costs the copy and nothing else.
type History struct {
	file   *historyFile // nil: there is no copy
	log    *slog.Logger
	added  chan struct{}
	loaded chan struct{} // closed when the file was read

	mu      sync.Mutex
	entries []entry // oldest first
	size    int     // of the entries
	count   uint64  // events added by this process
	saved   uint64  // how many of these need not be written any more
	lastSeq uint64  // of this process
	failure error   // of the last write
	away    absences
}

// entry is an event and the length of its line.
type entry struct {
	Event
	size int
}

// NewHistory returns a history that Run keeps in a file. With an empty path it is only in memory.
func NewHistory(path string, log *slog.Logger) *History {
	h := &History{log: log, added: make(chan struct{}, 1), loaded: make(chan struct{}), away: newAbsences(time.Now())}
	if path == "" {
		close(h.loaded)
	} else {
		h.file = &historyFile{path: path}
	}
	return h
}

// Add records an event. It never waits for the disk.
func (h *History) Add(e Event) {
	next := newEntry(e)
	h.mu.Lock()
	h.entries, h.size, h.count = append(h.entries, next), h.size+next.size, h.count+1
	h.lastSeq = max(h.lastSeq, e.Seq)
	h.away.note(e)
	h.trim()
	h.mu.Unlock()
	select {
	case h.added <- struct{}{}:
	default:
	}
}

func newEntry(e Event) entry {
	if len(e.Buckets) > maxText { // a part of the list would be wrong; the count stays
		e.Buckets = ""
	}
	if len(e.Reason) > maxText {
		e.Reason = words.Shorten(e.Reason, maxText-len("…"))
	}
	if e.Undo != nil && len(strings.Join(*e.Undo, " ")) > 2*maxText { // a part of it would be wrong
		e.Undo = nil
	}
	return entry{e, len(appendLine(nil, e))}
}

func appendLine(lines []byte, e Event) []byte {
	line, _ := json.Marshal(e) // only a year beyond 9999 fails; that leaves an empty line
	return append(append(lines, line...), '\n')
}

func (h *History) trim() {
	for h.size > MaxHistory {
		h.size -= h.entries[0].size
		h.entries = h.entries[1:]
	}
}

// Past is a part of a history.
type Past struct {
	Events []Event // oldest first
	// LastSeq is the number of the newest event of this process that the history had.
	LastSeq uint64
	// Notes say why events may be missing.
	Notes []string
}

// Since returns the events from a time on. Until ctx ends it waits for the file to be read.
func (h *History) Since(ctx context.Context, since time.Time) Past {
	var p Past
	select {
	case <-h.loaded:
	case <-ctx.Done():
		p.Notes = append(p.Notes, "events from before the agent's start are missing: the disk has not delivered them yet")
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	p.LastSeq = h.lastSeq
	for _, e := range h.entries { // not sorted by time: the clock may have been set
		if !e.Time.Before(since) {
			p.Events = append(p.Events, e.Event)
		}
	}
	if h.size > MaxHistory-4*maxText && len(p.Events) == len(h.entries) {
		p.Notes = append(p.Notes, fmt.Sprintf("the history is full (%d MiB): older events were dropped", MaxHistory>>20))
	}
	if h.failure != nil {
		p.Notes = append(p.Notes, "the latest events will not survive a restart: "+h.failure.Error())
	}
	return p
}

// Latest returns up to n of the newest events, oldest first.
func (h *History) Latest(n int) []Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	var events []Event
	for _, e := range h.entries[max(len(h.entries)-n, 0):] {
		events = append(events, e.Event)
	}
	return events
}

// Run reads the file, and then writes new events to it until ctx ends. It leaves a write behind that hangs.
func (h *History) Run(ctx context.Context) error {
	if h.file == nil {
		return nil
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = supervisor.Do("event history", h.load)
		supervisor.Loop(ctx, "event history", h.keepSaving)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(flushTimeout):
	}
	return nil
}

// load puts the events of the file before those that came meanwhile.
func (h *History) load() {
	defer close(h.loaded)
	old, damaged, err := h.file.read()
	h.mu.Lock()
	for _, e := range old {
		h.size += e.size
	}
	h.entries = append(old, h.entries...)
	h.away = newAbsences(h.away.began)
	for _, e := range h.entries {
		h.away.note(e.Event)
	}
	h.trim()
	h.mu.Unlock()
	switch {
	case err != nil:
		h.log.Warn("cannot read the event history", "error", err)
	case damaged > 0:
		h.log.Warn("skipped damaged lines of the event history", "file", h.file.path, "lines", damaged)
	}
}

func (h *History) keepSaving(ctx context.Context) {
	for {
		stopping := ctx.Err() != nil
		var retry <-chan time.Time
		if h.save() != nil {
			retry = time.After(retryInterval)
		}
		if stopping {
			return
		}
		select {
		case <-ctx.Done():
		case <-h.added:
		case <-retry:
		}
	}
}

// save writes the events that the file does not have yet.
func (h *History) save() error {
	h.mu.Lock()
	// Entries are never changed, so they can be read without the lock.
	all, count, before := slices.Clip(h.entries), h.count, h.failure
	fresh := all[len(all)-int(min(count-h.saved, uint64(len(all)))):]
	h.mu.Unlock()
	if len(fresh) == 0 {
		return nil
	}
	written, err := h.file.append(fresh)
	if errors.Is(err, errRewrite) {
		err = h.file.replace(all)
		if err == nil {
			written = len(fresh)
		}
	}
	h.mu.Lock()
	h.saved, h.failure = count-uint64(len(fresh)-written), err
	h.mu.Unlock()
	if err != nil && before == nil {
		h.log.Warn("cannot save the event history: keeping it in memory", "error", err)
	}
	return err
}
