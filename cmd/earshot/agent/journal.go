package agent

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"

	"golang.org/x/sys/unix"
)

// IsJournal reports whether systemd has connected a file to the journal. The variable alone does not
// tell: a process inherits it also when its output is redirected.
func IsJournal(file *os.File) bool {
	var info unix.Stat_t
	return unix.Fstat(int(file.Fd()), &info) == nil && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", info.Dev, info.Ino)
}

// Journal begins each line with its priority, as sd-daemon(3) has them. It takes whole lines.
//
// The runtime writes a crash by itself. The unit's SyslogLevel= is the priority of those lines.
type Journal struct {
	To io.Writer
	// Level is the level for lines that are no log records: DEBUG, INFO, WARN or ERROR.
	Level string
}

var (
	// recordLevel finds the level of a log record, as text without a time or as JSON.
	recordLevel = regexp.MustCompile(`^(?:level=|\{"time":"[^"]*","level":")(DEBUG|INFO|WARN|ERROR)`)
	priorities  = map[string]string{"DEBUG": "<7>", "INFO": "<6>", "WARN": "<4>", "ERROR": "<3>"}
)

// Write implements io.Writer.
func (j Journal) Write(text []byte) (int, error) {
	level := j.Level
	if found := recordLevel.FindSubmatch(text); found != nil {
		level = string(found[1])
	}
	var marked []byte
	for line := range bytes.Lines(text) {
		marked = append(append(marked, priorities[level]...), line...)
	}
	if _, err := j.To.Write(marked); err != nil {
		return 0, err
	}
	return len(text), nil
}
