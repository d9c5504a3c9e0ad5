package agent

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/protocol"
)

const (
	// longestPause is the longest time before a start, after many that crashed.
	longestPause = time.Minute
	// steadyRun is how long an agent must run so that its end is not an early one.
	steadyRun = 10 * time.Second
)

// starts counts the starts that crashed or soon ended with an error, in a file of the data directory.
// systemd starts the agent again at once. That is right after one crash. But a fault that ends each
// start, as a damaged file does, would fill the journal with stacks.
type starts struct{ file string }

func startsIn(dataDir string) starts { return starts{filepath.Join(dataDir, "starts")} }

// run runs the agent, after a pause if the last ones ended early. The agent calls ready when it is.
func (s starts) run(ctx context.Context, words LastWords, log *slog.Logger, agent func(ready func()) error) error {
	count := s.begin(ctx, words, log)
	began := time.Now()
	steady := time.AfterFunc(steadyRun, s.end) // without a quorum it may not be ready for hours
	err := agent(s.end)
	steady.Stop()
	if err == nil || count == 0 || ctx.Err() != nil || hint.IsMisuse(err) || time.Since(began) >= steadyRun {
		s.end() // not deferred: a panic must not get here
		return err
	}
	if s.write(count) != nil { // the next start will not know, so this start pauses
		protocol.Pause(ctx, time.Second)
	}
	return err
}

func (s starts) write(count int) error {
	return os.WriteFile(s.file, strconv.AppendInt(nil, int64(count), 10), 0o600)
}

// begin counts a start, and returns the count. It first waits if the last ones crashed: not after the
// first crash, then 1 s, 2 s and so on.
func (s starts) begin(ctx context.Context, words LastWords, log *slog.Logger) (count int) {
	if os.Getenv(envNotify) == "" { // somebody starts it by hand, and waits
		return 0
	}
	text, _ := os.ReadFile(s.file) // usually there is none
	crashed, _ := strconv.Atoi(string(text))
	// Without the file, as on a full disk, the agent starts all the same.
	_ = s.write(crashed + 1)
	if crashed < 2 {
		return crashed + 1
	}
	pause := min(time.Second<<min(crashed-2, 6), longestPause)
	log.Warn("crash loop: delaying the start", "crashed", crashed, "pause", pause)
	words.crashed(crashed, time.Now().Add(pause))
	notifyStatus(log, fmt.Sprintf("crashed %d times in a row: waiting %v before the next start", crashed, pause))
	defer words.forget()
	protocol.Pause(ctx, pause)
	return crashed + 1
}

// end forgets the crashes: the agent is ready, has run for a while, or has ended in order.
func (s starts) end() { _ = os.Remove(s.file) }
