package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

// An agent has one processor while it has little to do, and all of them when it works.
func TestAnIdleAgentUsesOneProcessor(t *testing.T) {
	all := runtime.GOMAXPROCS(0)
	if all == 1 || os.Getenv("GOMAXPROCS") != "" {
		t.Skip("this machine or its user leaves no choice")
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var used atomic.Int64
		done, work := make(chan error, 1), make(chan struct{})
		go func() { done <- fitProcessors(ctx, func() time.Duration { return time.Duration(used.Load()) }, work) }()
		time.Sleep(loadInterval / 2)
		for i, second := range []struct {
			takes time.Duration
			want  int
		}{
			{takes: 200 * time.Millisecond, want: all},
			{takes: 100 * time.Millisecond, want: 1},
			{takes: 200 * time.Millisecond, want: 1},
			{takes: 400 * time.Millisecond, want: all},
			{takes: 200 * time.Millisecond, want: all},
			{takes: 0, want: 1},
		} {
			used.Add(int64(second.takes))
			time.Sleep(loadInterval)
			if is := runtime.GOMAXPROCS(0); is != second.want {
				t.Errorf("%d processors after second %d, want %d", is, i, second.want)
			}
		}
		work <- struct{}{}
		synctest.Wait()
		if is := runtime.GOMAXPROCS(0); is != all {
			t.Errorf("%d processors when work begins", is)
		}
		cancel()
		if err := <-done; err != nil || runtime.GOMAXPROCS(0) != all {
			t.Errorf("%d processors at the end, %v", runtime.GOMAXPROCS(0), err)
		}
	})
}

func TestProcessorTimeGrowsWithWork(t *testing.T) {
	before := processorTime()
	for end := time.Now().Add(time.Minute); processorTime() < before+20*time.Millisecond; {
		_ = strings.Repeat("work", 1<<16)
		if time.Now().After(end) {
			t.Fatalf("a minute of work took %v", processorTime()-before)
		}
	}
}

func TestTheKernelMayMergeTimers(t *testing.T) {
	if !testenv.Capable(unix.CAP_SYS_NICE) {
		t.Skip("the timer slack of another thread needs CAP_SYS_NICE")
	}
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	relaxTimers(300*time.Millisecond, log)
	defer relaxTimers(50*time.Microsecond*slackInLease, log) // the kernel's own value
	err := eachThread(func(id int) error {
		slack, err := os.ReadFile(fmt.Sprintf("/proc/%d/timerslack_ns", id))
		if err == nil && strings.TrimSpace(string(slack)) != "3000000" {
			err = fmt.Errorf("slack of %s", slack)
		}
		return err
	})
	assert.NoError(t, err)
}
