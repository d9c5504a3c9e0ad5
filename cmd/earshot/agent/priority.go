package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"earshot/coordinator/protocol"
)

// agentNice is the agent's nice value. The agent needs little CPU time, but at once:
// otherwise its lease runs out on a busy machine.
//
// A realtime class would do harm. Go's runtime has loops that yield until another thread
// of the process goes on. In a realtime class such a loop keeps that thread from the
// processor, up to the 100 ms of SCHED_RR (seen with three agents on two processors).
const agentNice = -20

// raisePriority gives all threads the agent's priority. New threads inherit it.
func raisePriority(log *slog.Logger) {
	if err := eachThread(func(id int) error { return unix.Setpriority(unix.PRIO_PROCESS, id, agentNice) }); err != nil {
		log.Warn("cannot raise the agent's priority: a busy machine may cause a needless failover", "error", err)
		return
	}
	// If the kernel divides CPU time among sessions, nice values count only within one.
	switch sid, err := unix.Getsid(0); {
	case err != nil:
	case sid == os.Getpid():
		go raiseSession()
	case grouped():
		log.Info("the agent shares its CPU time with the session that started it: a busy session may cause a needless failover",
			"hint", "start the agent from its systemd unit, or with setsid")
	}
}

// raiseSession gives the agent's session its priority. The kernel takes one such change in 100 ms from all processes
// without CAP_SYS_ADMIN together, so agents in containers of one host have to take turns.
func raiseSession() {
	const (
		autogroup = "/proc/self/autogroup" // many kernels do not have it
		retry     = 20 * time.Millisecond
	)
	protocol.Await(context.Background(), retry, func() bool {
		return !errors.Is(os.WriteFile(autogroup, strconv.AppendInt(nil, agentNice, 10), 0), unix.EAGAIN)
	})
}

// grouped reports whether the kernel divides CPU time among sessions: see sched(7).
func grouped() bool {
	enabled, err := os.ReadFile("/proc/sys/kernel/sched_autogroup_enabled")
	return err == nil && strings.TrimSpace(string(enabled)) == "1"
}

// eachThread calls f for each thread of this process until one call fails. Threads may start meanwhile,
// as copies of one whose turn is still to come. So it looks again until there is none that is new.
func eachThread(f func(id int) error) error {
	done := map[string]bool{}
	for before := -1; before < len(done); {
		before = len(done)
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return fmt.Errorf("list threads: %w", err)
		}
		for _, t := range threads {
			id, err := strconv.Atoi(t.Name())
			if err != nil || done[t.Name()] {
				continue
			}
			done[t.Name()] = true
			// The thread may have ended.
			if err := f(id); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("thread %d: %w", id, err)
			}
		}
	}
	return nil
}
