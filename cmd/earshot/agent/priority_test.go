package agent

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

func TestEveryThreadOfTheAgentHasItsPriority(t *testing.T) {
	t.Cleanup(func() {
		_ = eachThread(func(id int) error {
			return unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_NORMAL}, 0)
		})
	})
	var log bytes.Buffer
	raisePriority(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})))
	if log.Len() > 0 {
		if !testenv.Capable(unix.CAP_SYS_NICE) {
			t.Skip("raising the priority needs CAP_SYS_NICE")
		}
		t.Fatal(&log)
	}
	err := eachThread(func(id int) error {
		a, err := unix.SchedGetAttr(id, 0)
		if err == nil && (a.Policy != unix.SCHED_NORMAL || a.Nice != agentNice) {
			return errors.New("not at the agent's priority")
		}
		return err
	})
	assert.NoError(t, err)
}

// The agents have a session each and no CAP_SYS_ADMIN, as under their unit.
func TestAgentsThatStartAtOnceAllRaiseTheirSessions(t *testing.T) {
	const isAgent = "PRIORITY_TEST_AGENT"
	if os.Getenv(isAgent) != "" {
		raisePriority(slog.New(slog.DiscardHandler))
		_, _ = io.Copy(io.Discard, os.Stdin) // until the test ends
		return
	}
	if _, err := os.Stat("/proc/self/autogroup"); err != nil {
		t.Skip("this kernel does not divide CPU time among sessions")
	}
	if !testenv.Capable(unix.CAP_SYS_NICE) || !testenv.Capable(unix.CAP_SETPCAP) {
		t.Skip("raising the priority needs CAP_SYS_NICE, and dropping a capability CAP_SETPCAP")
	}
	var files []string
	for range 6 {
		cmd := exec.Command("setpriv", "--bounding-set=-sys_admin", "--inh-caps=-sys_admin", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), isAgent+"=1")
		cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
		input, err := cmd.StdinPipe()
		if err == nil {
			err = cmd.Start()
		}
		require.NoError(t, err)
		t.Cleanup(func() { input.Close(); _ = cmd.Wait() })
		files = append(files, fmt.Sprintf("/proc/%d/autogroup", cmd.Process.Pid))
	}
	for _, file := range files {
		testenv.Eventually(t, file+" has the agent's priority", func() bool {
			text, _ := os.ReadFile(file) // empty if the agent has ended
			return strings.HasSuffix(string(text), fmt.Sprintln("nice", agentNice))
		})
	}
}

func TestEachThreadVisitsThreadsThatStartMeanwhile(t *testing.T) {
	running, err := os.ReadDir("/proc/self/task")
	require.NoError(t, err)
	end := make(chan struct{})
	defer close(end)
	had, started := map[int]bool{}, []int(nil)
	err = eachThread(func(id int) error {
		had[id] = true
		for len(started) <= len(running) { // so at least one is new
			ids := make(chan int)
			go func() {
				runtime.LockOSThread() // and the thread ends with the goroutine
				ids <- unix.Gettid()
				<-end
			}()
			started = append(started, <-ids)
		}
		return nil
	})
	for _, id := range started {
		assert.True(t, had[id], "thread %d had no turn", id)
	}
	assert.NoError(t, err)
}
