package raftstore

import (
	"bytes"
	"log/slog"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"earshot/internal/devtools/testenv"
)

// logBuffer is a log that can be read.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logBuffer) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func TestRaftLogLevels(t *testing.T) {
	for _, c := range []struct {
		from    hclog.Level
		message string
		want    slog.Level
	}{
		{hclog.Info, "entering leader state", slog.LevelDebug},
		{hclog.Warn, "heartbeat timeout reached, starting election", slog.LevelDebug},
		{hclog.Error, "failed to heartbeat to", slog.LevelDebug},
		{hclog.Error, "failed to commit logs", slog.LevelWarn},
	} {
		if got := level(c.from, c.message); got != c.want {
			t.Errorf("%s %q is logged at %s, not %s", c.from, c.message, got, c.want)
		}
	}
	var logged logBuffer
	l := (newRaftLog(logged.logger())).With("a", 1).Named("x")
	l.Error("failed to commit logs", "servers", hclog.Fmt("%d-%d", 1, 2))
	testenv.Contains(t, logged.String(), `level=WARN msg="raft: failed to commit logs" a=1 servers=1-2`)
}
