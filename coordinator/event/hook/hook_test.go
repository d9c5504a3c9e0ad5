package hook

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/event"
	"earshot/internal/devtools/testenv"
	"earshot/internal/subprocess"
)

// patience is long, because the machine may be busy with other tests.
const patience = 30 * time.Second

// hooksFixture is a running Hooks, and a directory for the output of its programs.
type hooksFixture struct {
	testing.TB
	*Hooks
	hub  event.Hub
	dir  string
	log  *logBuffer
	stop func()
}

// logBuffer can be written to while it is read.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func newHooksFixture(t *testing.T, timeout time.Duration, commands map[event.Type]string) *hooksFixture {
	f := &hooksFixture{TB: t, dir: t.TempDir(), log: &logBuffer{}}
	f.Hooks = New("n1", "/run/x.sock", &subprocess.Runner{}, Agent{}, slog.New(slog.NewTextHandler(f.log, nil)))
	f.Set(f.commands(timeout, commands))
	l, err := f.hub.Listen()
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = f.Hooks.Run(ctx, l)
	}()
	f.stop = func() {
		cancel()
		<-done
		l.Close()
	}
	t.Cleanup(f.stop)
	return f
}

// commands are shell scripts with the test's directory as $1.
func (f *hooksFixture) commands(timeout time.Duration, scripts map[event.Type]string) Config {
	c := Config{Commands: map[event.Type][]string{}, Timeout: timeout}
	for t, script := range scripts {
		c.Commands[t] = []string{"sh", "-c", script, "sh", f.dir}
	}
	return c
}

func (f *hooksFixture) publish(events ...event.Event) { f.hub.Publish(time.Unix(1, 0).UTC(), events) }

// file returns what programs have written to the file so far.
func (f *hooksFixture) file(name string) string {
	data, _ := os.ReadFile(filepath.Join(f.dir, name))
	return string(data)
}

func (f *hooksFixture) eventually(what string, met func() bool) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), patience)
	defer cancel()
	for !met() {
		select {
		case <-ctx.Done():
			f.Fatalf("not within %v: %s\n%s", patience, what, f.log)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func gain(node, buckets string) event.Event {
	return event.Event{Type: event.Gain, By: "n1", Node: node, Service: "web", Buckets: buckets, Count: 3, Epoch: 9}
}

func TestFactsOfAHook(t *testing.T) {
	f := newHooksFixture(t, patience, map[event.Type]string{event.Gain: `env | grep ^EARSHOT_ | sort >"$1/env"; cat >"$1/stdin"; echo said; mv "$1/env" "$1/done"`})
	e := gain("n1", "0-2")
	e.Reason = "two\nlines,\u009band\u202ea zero\x00byte"
	f.publish(e)
	f.eventually("the hook ran", func() bool { return f.file("done") != "" })
	want := `EARSHOT_BUCKETS=0-2
EARSHOT_CODE=
EARSHOT_COUNT=3
EARSHOT_EPOCH=9
EARSHOT_EVENT=gain
EARSHOT_MESSAGE=web: n1 took over 3 buckets: two lines, and a zero byte
EARSHOT_MISSED=0
EARSHOT_NODE=n1
EARSHOT_REASON=two lines, and a zero byte
EARSHOT_SELF=n1
EARSHOT_SEQ=1
EARSHOT_SERVICE=web
EARSHOT_SEVERITY=
EARSHOT_SOCKET=/run/x.sock
EARSHOT_SUBJECT=
EARSHOT_TIME=1970-01-01T00:00:01Z
EARSHOT_VERDICT=
`
	assert.Equal(t, want, f.file("done"), "environment")
	var got event.Event
	e.Seq, e.Time, e.Reason = 1, time.Unix(1, 0).UTC(), "two lines, and a zero byte"
	if err := json.Unmarshal([]byte(f.file("stdin")), &got); err != nil || got != e {
		t.Errorf("on stdin %+v, %v", got, err)
	}
	f.eventually("its output is in the log", func() bool { return strings.Contains(f.log.String(), "output=said") })
}

// An event about the kernel of one node runs a hook on that node. Other events run one on all
// nodes.
func TestHooksOfOtherNodes(t *testing.T) {
	f := newHooksFixture(t, patience, map[event.Type]string{
		event.Gain: `echo $EARSHOT_NODE >>"$1/gain"`, event.Fail: `echo $EARSHOT_NODE >>"$1/fail"`,
	})
	f.publish(gain("n2", "0"), event.Event{Type: event.Fail, Node: "n2"}, gain("n1", "1"), event.Event{Type: event.Join, Node: "n3"})
	f.eventually("both ran", func() bool { return f.file("gain") != "" && f.file("fail") != "" })
	f.stop()
	assert.Equal(t, "n1\n", f.file("gain"))
	assert.Equal(t, "n2\n", f.file("fail"))
}

// A hook's programs run one at a time and in order. A hook that hangs does not delay another.
func TestOrder(t *testing.T) {
	f := newHooksFixture(t, patience, map[event.Type]string{
		event.Gain: `mkdir "$1/busy" || echo twice >>"$1/gain"; echo $EARSHOT_BUCKETS >>"$1/gain"; rmdir "$1/busy"`,
		event.Lose: `while ! [ -e "$1/go" ]; do sleep 0.01; done; echo lost >"$1/lose"`,
	})
	want := ""
	f.publish(event.Event{Type: event.Lose, Node: "n1"})
	for i := range 30 {
		f.publish(gain("n1", fmt.Sprint(i)))
		want += fmt.Sprintln(i)
	}
	f.eventually("all ran", func() bool { return f.file("gain") == want })
	assert.Empty(t, f.file("lose"), "the hook that hangs has ended")
	require.NoError(t, os.WriteFile(filepath.Join(f.dir, "go"), nil, 0o600))
	f.eventually("it goes on", func() bool { return f.file("lose") != "" })
}

func TestHookThatHangsIsKilled(t *testing.T) {
	testenv.WithGrowingTimeout(t, "both hooks begin, and the log has the first one's output", func(timeout time.Duration) bool {
		f := newHooksFixture(t, timeout, map[event.Type]string{event.Gain: `echo begun; echo $EARSHOT_BUCKETS >>"$1/gain"; sleep 1000`})
		f.publish(gain("n1", "0"), gain("n1", "1"))
		f.eventually("the log says so", func() bool {
			return strings.Contains(f.log.String(), "hook=on_gain") && strings.Count(f.log.String(), "timed out after "+timeout.String()) == 2
		})
		return f.file("gain") == "0\n1\n" && strings.Contains(f.log.String(), "output=begun")
	})
}

func TestFailuresAreLogged(t *testing.T) {
	f := newHooksFixture(t, patience, map[event.Type]string{event.Gain: `exit 3`})
	f.publish(gain("n1", "0"))
	f.eventually("the status is in the log", func() bool { return strings.Contains(f.log.String(), `result="exit status 3"`) })
	f.Set(Config{Commands: map[event.Type][]string{event.Gain: {"/no/such/program"}}, Timeout: patience})
	f.publish(gain("n1", "0"))
	f.eventually("the error is in the log", func() bool {
		return strings.Contains(f.log.String(), "/no/such/program: cannot start: no such file or directory")
	})
}

// When its queue is full, a hook misses events, and gets their number.
func TestSlowHookMissesEvents(t *testing.T) {
	f := newHooksFixture(t, patience, map[event.Type]string{
		event.Gain: `while ! [ -e "$1/go" ]; do sleep 0.01; done; echo $EARSHOT_SEQ $EARSHOT_MISSED >>"$1/gain"`,
	})
	f.publish(gain("n1", "0"))
	f.eventually("the first runs", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		q := f.queues[event.Gain]
		return q != nil && q.busy && len(q.events) == 0
	})
	for range maxQueued + 7 {
		f.publish(gain("n1", "0"))
	}
	f.eventually("the queue is full", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.queues[event.Gain].missed == 7
	})
	if n := strings.Count(f.log.String(), "too slow"); n != 1 {
		t.Errorf("told %d times", n)
	}
	require.NoError(t, os.WriteFile(filepath.Join(f.dir, "go"), nil, 0o600))
	f.eventually("the last one ran", func() bool { return strings.HasSuffix(f.file("gain"), fmt.Sprintf("%d 7\n", maxQueued+1)) })
	if lines := strings.Count(f.file("gain"), "\n"); lines != maxQueued+1 {
		t.Errorf("%d runs", lines)
	}
}

func TestHooksEndWithTheAgent(t *testing.T) {
	f := newHooksFixture(t, time.Hour, map[event.Type]string{event.Gain: `echo $$ >"$1/pid"; exec sleep 1000`})
	f.publish(gain("n1", "0"), gain("n1", "1"))
	f.eventually("it runs", func() bool { return f.file("pid") != "" })
	f.stop()
	pid := strings.TrimSpace(f.file("pid"))
	if stat, err := os.ReadFile("/proc/" + pid + "/stat"); err == nil && !strings.Contains(string(stat), ") Z ") {
		t.Errorf("it runs on: %s", stat)
	}
}

func TestNames(t *testing.T) {
	names := Names()
	if names["on_gain"] != event.Gain || names["on_no_quorum"] != event.NoQuorum || names["on_role"] != role || len(names) != len(event.Types())-2 {
		t.Errorf("%v", names)
	}
}
