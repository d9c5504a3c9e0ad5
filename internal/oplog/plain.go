package oplog

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
)

var (
	goRequest = regexp.MustCompile(`(?:ask peer: )?(?:Post|Get) "https?://(?:[^/"]*@)?([^/"]*)[^"]*": (?:(?:dial|read|write) tcp \S+ )?`)
	goCall    = regexp.MustCompile(`\b(?:(?:dial|read|write) (?:tcp|udp)[46]? (?:\S+->)?|net/http: |http2: )`)
	goWords   = strings.NewReplacer("context deadline exceeded", "no answer in time", "i/o timeout", "no answer in time", "context canceled", "given up",
		": connect: ", ": ", ": read: ", ": ", ": write: ", ": ", "unexpected EOF", "connection closed", ": EOF", ": connection closed",
		"use of closed network connection", "connection closed", "leadership lost while committing log", "the leader has changed")
)

// Plain rewords the errors of Go's library in a text. It goes by the text, because peers send no more.
func Plain(text string) string {
	return goWords.Replace(goCall.ReplaceAllString(goRequest.ReplaceAllString(text, "$1: "), ""))
}

// WithPlainErrors returns a logger that rewords each line's "error" and "reason" by [Plain]. The debug level keeps
// Go's words.
func WithPlainErrors(log *slog.Logger) *slog.Logger { return slog.New(plainErrors{log.Handler()}) }

type plainErrors struct{ slog.Handler }

func (h plainErrors) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return h.Handler.Handle(ctx, r)
	}
	reworded := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if a.Key == "error" || a.Key == "reason" {
			a = slog.String(a.Key, Plain(a.Value.String()))
		}
		reworded.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, reworded)
}

func (h plainErrors) WithAttrs(all []slog.Attr) slog.Handler {
	return plainErrors{h.Handler.WithAttrs(all)}
}

func (h plainErrors) WithGroup(name string) slog.Handler {
	return plainErrors{h.Handler.WithGroup(name)}
}
