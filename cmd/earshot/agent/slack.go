package agent

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"
)

// slackInLease is how many times the kernel's tolerance for timers fits into a lease. The Go runtime
// has a thread that looks around every 20 µs while others run. With some tolerance it looks less
// often, and the kernel wakes the agent once for several timers.
const slackInLease = 100

// relaxTimers lets the kernel be late with the timers of all threads, and of those that they will
// start, by a small part of the lease.
func relaxTimers(lease time.Duration, log *slog.Logger) {
	slack := strconv.FormatInt(int64(min(lease/slackInLease, 10*time.Millisecond)), 10)
	err := eachThread(func(id int) error {
		return os.WriteFile(fmt.Sprintf("/proc/%d/timerslack_ns", id), []byte(slack), 0)
	})
	if err != nil {
		log.Info("cannot set the timer slack: the agent uses more CPU at idle", "error", err)
	}
}
