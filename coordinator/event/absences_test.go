package event

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSinceWhenNodesAreAway(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 11, 21, hour, 0, 0, 0, time.UTC) }
	var file []byte
	for hour, e := range []Event{
		{Type: Out, Node: "forgotten"}, {Type: Out, Node: "in again"}, {Type: In, Node: "in again"},
		{Type: Out, Node: "removed"}, {Type: Leave, Node: "removed"}, {Type: Fail, Node: "before the start"},
	} {
		e.Time = at(hour + 1)
		file = appendLine(file, e)
	}
	path := filepath.Join(t.TempDir(), "events.jsonl")
	require.NoError(t, os.WriteFile(path, file, 0o600))
	began := time.Now()
	h := NewHistory(path, slog.New(slog.DiscardHandler))
	for hour, e := range []Event{{Type: Start}, {Type: Fail, Node: "dead"}, {Type: Stop, Node: "off"}, {Type: Fail, Node: "back"}, {Type: Back, Node: "back"}} {
		e.Time = at(hour + 10)
		h.Add(e)
	}
	h.load()
	for node, want := range map[string]time.Time{"dead": at(11), "off": at(12), "back": {}, "before the start": {}} {
		assert.WithinDuration(t, want, h.DownSince(node), 0, "since when %s is down", node)
	}
	assert.WithinDuration(t, at(1), h.OutSince("forgotten"), 0, "the time after a restart")
	for _, node := range []string{"in again", "removed", "unseen"} {
		if got := h.OutSince(node); got.Before(began) {
			t.Errorf("%s is out since %v, before the agent's start", node, got)
		}
	}
}
