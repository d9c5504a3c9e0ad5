package event

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var epoch = time.Date(2026, 11, 21, 3, 0, 0, 0, time.UTC)

// numbered is an event that happened n seconds after the epoch.
func numbered(n int) Event {
	return Event{Seq: uint64(n), Time: epoch.Add(time.Duration(n) * time.Second), Type: Fail, By: "n1", Node: "n2"}
}

func numbers(events []Event) (all []int) {
	for _, e := range events {
		all = append(all, int(e.Seq))
	}
	return all
}

// opened returns a history that has read its file. The test saves it itself, so it knows when that is done.
func opened(path string) *History {
	h := NewHistory(path, slog.New(slog.DiscardHandler))
	h.load()
	return h
}

func addAndSave(t *testing.T, h *History, events ...int) {
	t.Helper()
	for _, n := range events {
		h.Add(numbered(n))
	}
	require.NoError(t, h.save())
}

func assertEvents(t *testing.T, h *History, want ...int) {
	t.Helper()
	assert.Equal(t, want, numbers(h.Since(t.Context(), epoch).Events), "events")
}

func TestHistoryOutlivesARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events")
	addAndSave(t, opened(path), 1, 2)
	h := NewHistory(path, slog.New(slog.DiscardHandler))
	h.Add(numbered(3)) // before the file is read
	h.load()
	addAndSave(t, h, 4)
	addAndSave(t, h)
	assertEvents(t, h, 1, 2, 3, 4)
	h = opened(path)
	assertEvents(t, h, 1, 2, 3, 4)
	past := h.Since(t.Context(), numbered(3).Time)
	if !slices.Equal(numbers(past.Events), []int{3, 4}) || past.LastSeq != 0 || past.Notes != nil {
		t.Errorf("since the third: %+v", past)
	}
	assert.Equal(t, []int{2, 3, 4}, numbers(h.Latest(3)), "the latest three")
}

func TestHistorySurvivesDamage(t *testing.T) {
	one, two := string(appendLine(nil, numbered(1))), string(appendLine(nil, numbered(2)))
	for name, tt := range map[string]struct {
		file string
		want []int
	}{
		"a torn line":        {one + two[:20], []int{1}},
		"no end of line":     {one + two[:len(two)-1], []int{1, 2}},
		"zeros":              {one + strings.Repeat("\x00", 4096) + two, []int{1, 2}},
		"noise":              {one + "\xff\x1b[2J\n{}\n[1]\nnull\n" + two, []int{1, 2}},
		"a line without end": {strings.Repeat("x", 3*MaxHistory), nil},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "events")
			require.NoError(t, os.WriteFile(path, []byte(tt.file), 0o600))
			addAndSave(t, opened(path), 3)
			h := opened(path)
			assertEvents(t, h, append(tt.want, 3)...)
			assert.False(t, h.file.damaged, "the file is still damaged")
		})
	}
}

func TestHistoryIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events")
	h, last := opened(path), 3000
	for n := 1; n <= last; n++ {
		e := numbered(n)
		e.Reason, e.Buckets, e.Count = strings.Repeat("ä", 5000), strings.Repeat("1,", 5000), 5000
		if h.Add(e); n%100 != 0 {
			continue
		}
		addAndSave(t, h)
		if info, err := os.Stat(path); err != nil || info.Size() > maxFile {
			t.Fatalf("the file: %v, %v", info, err)
		}
	}
	for _, h := range []*History{h, opened(path)} {
		past := h.Since(t.Context(), epoch)
		first, newest := past.Events[0], past.Events[len(past.Events)-1]
		if h.size > MaxHistory || len(past.Events) < 800 || int(newest.Seq) != last || int(first.Seq) != last+1-len(past.Events) {
			t.Errorf("%d events of %d bytes, from %d to %d", len(past.Events), h.size, first.Seq, newest.Seq)
		}
		if len(newest.Reason) > maxText || !strings.HasSuffix(newest.Reason, "ä…") || newest.Buckets != "" || newest.Count != 5000 {
			t.Errorf("a long event is kept as %+v", newest)
		}
		if len(past.Notes) != 1 || len(h.Since(t.Context(), newest.Time).Notes) != 0 {
			t.Errorf("only a request for dropped events should get a note: %q", past.Notes)
		}
	}
}

func TestHistoryCatchesUpAfterAFullDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events")
	h := opened(path)
	addAndSave(t, h, 1)
	h.file.path = "/dev/full"
	h.Add(numbered(2))
	require.Error(t, h.save())
	if past := h.Since(t.Context(), epoch); len(past.Events) != 2 || !strings.Contains(strings.Join(past.Notes, ""), "no space") {
		t.Errorf("on a full disk: %+v", past)
	}
	h.file.path = path
	addAndSave(t, h, 3)
	assertEvents(t, opened(path), 1, 2, 3)
	assert.Nil(t, h.Since(t.Context(), epoch).Notes, "notes")
}

// To open a FIFO waits as a hung disk does. If anything else waited too, this test would never end.
func TestNothingWaitsForAHungDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events")
	require.NoError(t, syscall.Mkfifo(path, 0o600))
	h := NewHistory(path, slog.New(slog.DiscardHandler))
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- h.Run(ctx) }()
	var hub Hub
	hub.Record(h)
	hub.Publish(epoch, []Event{{Type: Fail}, {Type: Back}})
	stop()
	if past := h.Since(ctx, epoch); !slices.Equal(numbers(past.Events), []int{1, 2}) || past.LastSeq != 2 || len(past.Notes) != 1 {
		t.Errorf("got %+v", past)
	}
	assert.NoError(t, <-done)
}

func TestRunSavesEventsAsTheyCome(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events")
	h := NewHistory(path, slog.New(slog.DiscardHandler))
	go func() { _ = h.Run(t.Context()) }()
	var want []byte
	for n := 1; n <= 3; n++ {
		h.Add(numbered(n))
		want = appendLine(want, numbered(n))
		for limit := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
			got, _ := os.ReadFile(path)
			if bytes.Equal(got, want) {
				break
			}
			if time.Now().After(limit) {
				t.Fatalf("the file has %s", got)
			}
		}
	}
}

func TestEveryEventHasAText(t *testing.T) {
	for _, kind := range append(Types(), Start) {
		text := Event{Type: kind, Node: "n1", Service: "web", Reason: "why"}.Describe()
		if texts[kind] == "" || strings.Contains(text, "{") || !strings.HasSuffix(text, ": why") {
			t.Errorf("%s: %s", kind, text)
		}
	}
}
