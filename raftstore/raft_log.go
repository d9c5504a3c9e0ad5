package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/hashicorp/go-hclog"

	"earshot/internal/oplog"
)

// raftLog writes the log of hashicorp/raft to a slog.Logger. hclog.InterceptLogger does the same,
// but it holds a mutex meanwhile, and then time stands still in testing/synctest.
type raftLog struct {
	hclog.Logger // for the methods that Raft does not call
	log          *slog.Logger
	args         []any
	repeats      *oplog.Repeats
}

func newRaftLog(log *slog.Logger) *raftLog {
	return &raftLog{Logger: hclog.NewNullLogger(), log: log, repeats: new(oplog.Repeats)}
}

// level returns the level for a message. Most of Raft's warnings are about normal elections, and
// earshot itself reports a node that is down.
func level(from hclog.Level, message string) slog.Level {
	if from < hclog.Error {
		return slog.LevelDebug
	}
	switch message {
	case "failed to appendEntries to",
		"failed to heartbeat to",
		"failed to make requestVote RPC",
		"failed to decode incoming command",
		"failed to flush response",
		"failed to accept connection",
		"failed to pipeline appendEntries",
		"failed to start pipeline replication to",
		"peer has newer term, stopping replication",
		"target does not support pre-vote RPC, treating as granted",
		"failed to receive whole snapshot",
		"failed to install snapshot",
		"failed to send snapshot to":
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

func (l *raftLog) Log(from hclog.Level, message string, args ...any) {
	at := level(from, message)
	ctx := context.Background()
	if !l.log.Enabled(ctx, at) {
		return
	}
	all := slices.Concat(l.args, args)
	for i, arg := range all {
		if f, ok := arg.(hclog.Format); ok && len(f) > 0 {
			all[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	if at == slog.LevelDebug {
		l.log.Debug("raft: "+message, all...)
		return
	}
	l.repeats.Warn(l.log, "raft: "+message, all...) // Raft retries a write that has failed
}

func (l *raftLog) Trace(message string, args ...any) { l.Log(hclog.Trace, message, args...) }
func (l *raftLog) Debug(message string, args ...any) { l.Log(hclog.Debug, message, args...) }
func (l *raftLog) Info(message string, args ...any)  { l.Log(hclog.Info, message, args...) }
func (l *raftLog) Warn(message string, args ...any)  { l.Log(hclog.Warn, message, args...) }
func (l *raftLog) Error(message string, args ...any) { l.Log(hclog.Error, message, args...) }

func (l *raftLog) With(args ...any) hclog.Logger {
	return &raftLog{Logger: l.Logger, log: l.log, args: slices.Concat(l.args, args), repeats: l.repeats}
}

func (l *raftLog) Named(string) hclog.Logger      { return l }
func (l *raftLog) ResetNamed(string) hclog.Logger { return l }
