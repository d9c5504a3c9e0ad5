package agent

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"earshot/internal/testenv"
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
	if err != nil {
		t.Error(err)
	}
}

func TestThreadsThatStartMeanwhileHaveTheirTurn(t *testing.T) {
	running, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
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
		if !had[id] {
			t.Errorf("thread %d had no turn", id)
		}
	}
	if err != nil {
		t.Error(err)
	}
}
