package subprocess

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

// The test binary is its own helper, as the agent is. It becomes the program on another
// thread than its first, as sometimes happens to the agent's helper.
func TestMain(m *testing.M) {
	if IsHelper(os.Args) {
		runtime.LockOSThread()
		if unix.Gettid() != os.Getpid() {
			os.Exit(ExecHelper(os.Args))
		}
		go func() { os.Exit(ExecHelper(os.Args)) }()
		select {} // keeps the first thread
	}
	os.Exit(m.Run())
}

// patience is for a machine that is busy with other tests.
const patience = 30 * time.Second

func runners() map[string]*Runner {
	return map[string]*Runner{"helped": NewRunner(), "direct": {}}
}

func TestResults(t *testing.T) {
	tests := []struct {
		name    string
		command Command
		want    Result
		text    string
	}{
		{"status 0", Command{Args: []string{"true"}}, Result{}, "exit status 0"},
		{"status", Command{Args: []string{"sh", "-c", "exit 3"}}, Result{Exit: 3}, "exit status 3"},
		{"signal", Command{Args: []string{"sh", "-c", "kill -TERM $$"}}, Result{Exit: -1, Signal: syscall.SIGTERM}, "killed by signal SIGTERM"},
		{"both outputs", Command{Args: []string{"sh", "-c", "echo one; echo two >&2; echo three"}, MaxOutput: 100},
			Result{Output: []byte("one\ntwo\nthree\n")}, "exit status 0"},
		{"output kept to its bound", Command{Args: []string{"sh", "-c", "echo one; echo two"}, MaxOutput: 5},
			Result{Output: []byte("one\nt"), Cut: true}, "exit status 0"},
		{"input", Command{Args: []string{"cat"}, Stdin: []byte("hello"), MaxOutput: 100}, Result{Output: []byte("hello")}, "exit status 0"},
		{"input that nobody reads", Command{Args: []string{"true"}, Stdin: bytes.Repeat([]byte("x"), 1<<20)}, Result{}, "exit status 0"},
		{"no input", Command{Args: []string{"cat"}, MaxOutput: 100}, Result{}, "exit status 0"},
		{"arguments are no shell's", Command{Args: []string{"printf", "%s", "$HOME; *"}, MaxOutput: 100}, Result{Output: []byte("$HOME; *")}, "exit status 0"},
		{"directory", Command{Args: []string{"pwd"}, MaxOutput: 100}, Result{Output: []byte("/\n")}, "exit status 0"},
		{"own facts", Command{Args: []string{"sh", "-c", "echo $EARSHOT_EVENT-$EARSHOT_LEASE-$NOTIFY_SOCKET"}, MaxOutput: 100, Env: []string{"EARSHOT_EVENT=gained"}},
			Result{Output: []byte("gained--\n")}, "exit status 0"},
	}
	t.Setenv("EARSHOT_LEASE", "1s")
	t.Setenv("NOTIFY_SOCKET", "/run/x")
	for way, r := range runners() {
		for _, tt := range tests {
			t.Run(way+"/"+tt.name, func(t *testing.T) {
				tt.command.Timeout = patience
				got, err := r.Run(t.Context(), tt.command)
				require.NoError(t, err)
				if got.Exit != tt.want.Exit || got.Signal != tt.want.Signal || got.Cut != tt.want.Cut || !bytes.Equal(got.Output, tt.want.Output) {
					t.Errorf("got %+v (%q), want %+v", got, got.Output, tt.want)
				}
				if got.String() != tt.text {
					t.Errorf("says %q, want %q", got, tt.text)
				}
			})
		}
	}
}

func TestProgramsThatCannotStart(t *testing.T) {
	plainFile := filepath.Join(t.TempDir(), "plain")
	require.NoError(t, os.WriteFile(plainFile, []byte("no program"), 0o755))
	for way, r := range runners() {
		for _, tt := range []struct {
			args []string
			want string
		}{
			{nil, "no program is named"},
			{[]string{"no-such-program-here"}, "no-such-program-here: cannot start: executable file not found in $PATH"},
			{[]string{"/no/such/program"}, "/no/such/program: cannot start: no such file or directory"},
			{[]string{"/etc"}, "/etc: cannot start: is a directory"},
			{[]string{plainFile}, plainFile + ": cannot start: exec format error"},
		} {
			t.Run(fmt.Sprint(way, tt.args), func(t *testing.T) {
				_, err := r.Run(t.Context(), Command{Args: tt.args, Timeout: patience})
				if !errors.Is(err, errStart) || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v\nwant %s", err, tt.want)
				}
			})
		}
	}
}

// pidIn reads the process ID that a program wrote to a file.
func pidIn(t *testing.T, file string) int {
	t.Helper()
	var pid int
	testenv.Eventually(t, file+" names a process", func() bool {
		data, _ := os.ReadFile(file)
		pid, _ = strconv.Atoi(strings.TrimSpace(string(data)))
		return pid > 0
	})
	return pid
}

// gone reports that the process has ended, reaped or not.
func gone(pid int) bool {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return true
	}
	_, state, _ := bytes.Cut(data, []byte(") "))
	return len(state) > 0 && state[0] == 'Z'
}

func TestProgramOutOfTimeIsKilledWithItsChildren(t *testing.T) {
	for way, r := range runners() {
		t.Run(way, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "pid")
			testenv.WithGrowingTimeout(t, "the program starts a child", func(timeout time.Duration) bool {
				_, err := r.Run(t.Context(), Command{
					Args:    []string{"sh", "-c", `sleep 1000 & echo $! > "$1"; wait`, "sh", file},
					Timeout: timeout,
				})
				if !errors.Is(err, errTimeout) || !strings.Contains(err.Error(), "sh: timed out after "+timeout.String()) {
					t.Fatalf("got %v", err)
				}
				pid, _ := os.ReadFile(file)
				return len(pid) > 0
			})
			child := pidIn(t, file)
			testenv.Eventually(t, "the child's child is gone", func() bool { return gone(child) })
		})
	}
}

func TestNothingIsLeftInTheBackground(t *testing.T) {
	for way, r := range runners() {
		t.Run(way, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "pid")
			got, err := r.Run(t.Context(), Command{
				Args:    []string{"sh", "-c", `sleep 1000 & echo $! > "$1"; echo done`, "sh", file},
				Timeout: patience, MaxOutput: 100,
			})
			if err != nil || string(got.Output) != "done\n" {
				t.Fatalf("got %q, %v", got.Output, err)
			}
			child := pidIn(t, file)
			testenv.Eventually(t, "what it left is gone", func() bool { return gone(child) })
		})
	}
}

// A daemon may go on, and does not delay the result although it has the output.
func TestDaemonIsNotWaitedFor(t *testing.T) {
	r := NewRunner()
	file := filepath.Join(t.TempDir(), "pid")
	_, err := r.Run(t.Context(), Command{
		Args:    []string{"sh", "-c", `setsid sh -c 'echo $$ > "$1"; exec sleep 1000' sh "$1" & while ! [ -s "$1" ]; do :; done`, "sh", file},
		Timeout: patience,
	})
	require.NoError(t, err)
	daemon := pidIn(t, file)
	defer func() { _ = unix.Kill(daemon, unix.SIGKILL) }()
	assert.False(t, gone(daemon), "the daemon was killed")
}

func TestEndlessOutputEndsInTimeAndIsBounded(t *testing.T) {
	r := NewRunner()
	testenv.WithGrowingTimeout(t, "the program writes", func(timeout time.Duration) bool {
		got, err := r.Run(t.Context(), Command{Args: []string{"yes"}, Timeout: timeout, MaxOutput: 1000})
		if !errors.Is(err, errTimeout) || len(got.Output) > 0 && (len(got.Output) != 1000 || !got.Cut) {
			t.Fatalf("got %d bytes, cut %v, error %v", len(got.Output), got.Cut, err)
		}
		return len(got.Output) > 0
	})
}

func TestCancelledProgramIsKilled(t *testing.T) {
	r := NewRunner()
	file := filepath.Join(t.TempDir(), "pid")
	why := errors.New("the agent stops")
	ctx, cancel := context.WithCancelCause(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := r.Run(ctx, Command{Args: []string{"sh", "-c", `echo $$ > "$1"; exec sleep 1000`, "sh", file}})
		done <- err
	}()
	pid := pidIn(t, file)
	cancel(why)
	assert.ErrorIs(t, <-done, why)
	testenv.Eventually(t, "it is gone", func() bool { return gone(pid) })
}

func TestTooManyStuckProgramsLetNoOtherStart(t *testing.T) {
	r := NewRunner()
	r.stuck.Store(maxStuck)
	_, err := r.Run(t.Context(), Command{Args: []string{"true"}})
	assert.ErrorIs(t, err, errBusy)
	r.stuck.Store(maxStuck - 1)
	_, err = r.Run(t.Context(), Command{Args: []string{"true"}})
	assert.NoError(t, err)
}

// schedule sets the scheduling class of every thread of this process.
func schedule(t *testing.T, attr unix.SchedAttr) error {
	t.Helper()
	threads, err := os.ReadDir("/proc/self/task")
	require.NoError(t, err)
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if err := unix.SchedSetAttr(id, &attr, 0); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}

// Fields of /proc/PID/stat.
const (
	statNice   = 19
	statPolicy = 41
)

func TestProgramHasNoneOfTheAgentsPriority(t *testing.T) {
	for name, attr := range map[string]unix.SchedAttr{
		"realtime": {Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1},
		"nice":     {Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL, Nice: -20},
	} {
		t.Run(name, func(t *testing.T) {
			if err := schedule(t, attr); err != nil {
				t.Skipf("LOUD: this needs CAP_SYS_NICE: %v", err)
			}
			defer func() {
				assert.NoError(t, schedule(t, unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}))
			}()
			r := NewRunner()
			// Also of a grandchild.
			got, err := r.Run(t.Context(), Command{Args: []string{"sh", "-c", "cat /proc/$$/stat; cat /proc/self/stat"}, Timeout: patience, MaxOutput: 4096})
			require.NoError(t, err)
			lines := strings.Split(strings.TrimSpace(string(got.Output)), "\n")
			require.Len(t, lines, 2, "the lines of %q", got.Output)
			for _, line := range lines {
				fields := strings.Fields(line)
				if fields[statPolicy-1] != "0" || fields[statNice-1] != "0" {
					t.Errorf("policy %s, nice %s: %s", fields[statPolicy-1], fields[statNice-1], line)
				}
			}
		})
	}
}

// A unit can protect the agent when memory runs out. The programs that it starts lose that. A
// positive score stays, because lowering it needs a privilege.
func TestOnlyNegativeOOMScoreIsReset(t *testing.T) {
	file := filepath.Join(t.TempDir(), "score")
	for agent, program := range map[string]string{"-900\n": "0", "300\n": "300\n", "0\n": "0\n"} {
		require.NoError(t, os.WriteFile(file, []byte(agent), 0o600))
		loseProtection(file)
		if got, err := os.ReadFile(file); err != nil || string(got) != program {
			t.Errorf("%q became %q, %v", agent, got, err)
		}
	}
}

func TestProgramHasNoneOfTheAgentsProtection(t *testing.T) {
	was, err := os.ReadFile(oomScore)
	require.NoError(t, err)
	if err := os.WriteFile(oomScore, []byte("-900"), 0); err != nil {
		t.Skipf("LOUD: this needs CAP_SYS_RESOURCE: %v", err)
	}
	defer func() {
		assert.NoError(t, os.WriteFile(oomScore, was, 0))
	}()
	got, err := NewRunner().Run(t.Context(), Command{Args: []string{"cat", oomScore}, Timeout: patience, MaxOutput: 100})
	if err != nil || string(got.Output) != "0\n" {
		t.Errorf("a program has the score %q, %v", got.Output, err)
	}
}

// Only the program name makes a helper, so that no argument of a user does.
func TestOrdinaryCommandLinesDoNotStartHelper(t *testing.T) {
	for _, args := range [][]string{{"earshot"}, {"earshot", helperName, "x"}, {helperName}, {helperName, "x"}} {
		if IsHelper(args) {
			t.Errorf("%q is taken for a helper", args)
		}
	}
}

// The death of the agent ends the program.
func TestProgramDiesWithTheAgent(t *testing.T) {
	if os.Getenv("CHILD_TEST_AGENT") != "" {
		_, _ = NewRunner().Run(context.Background(), Command{
			Args: []string{"sh", "-c", `echo $$ > "$1"; exec sleep 1000`, "sh", os.Getenv("CHILD_TEST_AGENT")},
		})
		return
	}
	file := filepath.Join(t.TempDir(), "pid")
	agent := exec.Command(self, "-test.run", t.Name())
	agent.Env = append(os.Environ(), "CHILD_TEST_AGENT="+file)
	require.NoError(t, agent.Start())
	pid := pidIn(t, file)
	require.NoError(t, agent.Process.Kill())
	_ = agent.Wait()
	testenv.Eventually(t, "the program is gone", func() bool { return gone(pid) })
}
