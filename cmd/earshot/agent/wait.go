package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/raftstore"
)

const (
	// retryPause is the time between two attempts to start.
	retryPause = time.Second
	// retryTime is how long the process tries. A new process reads the config again. systemd's
	// own limit for a start is 90 s.
	retryTime = 30 * time.Second
)

// openPatiently opens the node. What is missing, such as an interface or the key file, may
// come later. systemd would start the agent again many times a second and fill its journal, so
// under systemd the agent itself tries again, and logs each reason once. Meanwhile words has it.
func openPatiently(ctx context.Context, words LastWords, log *slog.Logger, open func() (*node, error)) (*node, error) {
	tries, cancel := context.WithTimeout(ctx, retryTime)
	defer cancel()
	logged := ""
	for {
		n, err := open()
		if err == nil {
			words.forget()
		}
		isFinal := hint.IsMisuse(err) || errors.Is(err, raftstore.ErrCopied) || errors.Is(err, raftstore.ErrSkipsRelease)
		if err == nil || os.Getenv(envNotify) == "" || isFinal {
			return n, err
		}
		if reason := err.Error(); reason != logged {
			logged = reason
			log.Warn("cannot start yet", "reason", reason, "hint", hint.For(err))
			words.waits(err)
			notifyStatus(log, "cannot start yet: "+withHint(err))
		}
		select {
		case <-tries.Done():
			return nil, err
		case <-time.After(retryPause):
		}
	}
}
