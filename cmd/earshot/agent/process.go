package agent

import (
	"context"
	"log/slog"
	"os"
	"time"
)

// prepareProcess keeps the agent fast on a busy machine, because otherwise it may lose its lease, and
// cheap on an idle one.
func prepareProcess(lease time.Duration, log *slog.Logger) {
	if os.Getenv("GOGC") == "" {
		paceCollector(context.Background())
	}
	raisePriority(log)
	relaxTimers(lease, log)
	keepMemory(log)
}
