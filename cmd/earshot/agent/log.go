package agent

import (
	"errors"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// logWait is how long a part of a line may wait for the log's reader. A lease must not end
	// meanwhile.
	logWait = 10 * time.Millisecond
	// logPart is what a pipe takes at once when it has room (PIPE_BUF).
	logPart = 4096
)

// Log is the agent's standard error. The program that reads it may end or hang. Then the agent loses
// lines, and goes on.
type Log struct {
	file *os.File
	// gap is the line that tells of lost lines.
	gap func(lost int) []byte

	mu   sync.Mutex
	lost int
}

// OpenLog returns the log that is written to a file. gap makes the line that tells of lost lines.
func OpenLog(file *os.File, gap func(lost int) []byte) *Log {
	// Without a receiver of the signal, Go ends the process when the reader has ended. To ignore
	// the signal would ignore it in hooks, too.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return &Log{file: file, gap: gap}
}

// Write implements io.Writer. It never fails: nobody could be told.
func (l *Log) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost > 0 && l.put(l.gap(l.lost)) {
		l.lost = 0
	}
	if l.lost > 0 || !l.put(line) {
		l.lost++
	}
	return len(line), nil
}

// put writes a line, and reports whether all of it was taken.
func (l *Log) put(line []byte) bool {
	for len(line) > 0 {
		if !l.hasRoom() {
			return false
		}
		n, err := l.file.Write(line[:min(len(line), logPart)])
		if err != nil {
			return false
		}
		line = line[n:]
	}
	return true
}

// patience is how long to wait for the reader: not again while it hangs.
func (l *Log) patience() time.Duration {
	if l.lost > 0 {
		return 0
	}
	return logWait
}

// hasRoom waits for the reader.
func (l *Log) hasRoom() bool {
	for {
		fds := []unix.PollFd{{Fd: int32(l.file.Fd()), Events: unix.POLLOUT}}
		n, err := unix.Poll(fds, int(l.patience().Milliseconds()))
		if !errors.Is(err, unix.EINTR) {
			return err == nil && n > 0
		}
	}
}
