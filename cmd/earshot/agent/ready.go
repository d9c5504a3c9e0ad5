package agent

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/internal/subprocess"
)

const (
	// bootWait is how long a boot waits for the node to be back in its cluster.
	bootWait = 3 * time.Second
	// startWait is the same for `systemctl start` and `restart`. So a rolling restart goes on to the next
	// node when this node is back, and a start without a quorum does not hang.
	startWait = 10 * time.Second
)

// startJob is systemd's wait for the agent to be ready.
type startJob struct {
	// end ends the wait. It is called at the latest when the node's rules are in the kernel.
	end func()
	// answers is closed when the control socket answers.
	answers chan struct{}
}

func newStartJob(log *slog.Logger) *startJob {
	return &startJob{answers: make(chan struct{}), end: sync.OnceFunc(func() { notifySystemd(log, notifyReady) })}
}

// limit ends the wait for a node that does not get its rules soon. Outside a boot it waits on for an agent
// that cannot start at all: that start must fail, so that a rolling restart stops at the first node.
// The caller ends ctx when the rules are there.
func (j *startJob) limit(ctx context.Context, boots func(context.Context) bool) {
	late := time.After(startWait)
	if !protocol.Pause(ctx, bootWait) {
		return
	}
	if !boots(ctx) {
		select {
		case <-late:
		case <-ctx.Done():
		}
		select {
		case <-j.answers:
		case <-ctx.Done():
		}
	}
	if ctx.Err() == nil {
		j.end()
	}
}

// machineBoots reports whether systemd is still starting the machine.
func machineBoots(ctx context.Context) bool {
	if os.Getenv(envNotify) == "" {
		return false
	}
	r, err := subprocess.NewRunner().Run(ctx, subprocess.Command{
		Args: []string{"systemctl", "is-system-running"}, Timeout: startWait, MaxOutput: 64,
	})
	state := string(bytes.TrimSpace(r.Output))
	return err == nil && (state == "starting" || state == "initializing")
}
