package agent

import (
	"context"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/render"
	"earshot/coordinator/api"
	"earshot/internal/text/plain"
	"earshot/internal/text/words"
)

// States for systemd: see sd_notify(3).
const (
	notifyReady    = "READY=1"
	notifyStopping = "STOPPING=1"
)

const (
	// notifyLimit is how long a message may wait for a receiver that does not read.
	notifyLimit = 5 * time.Second
	// maxStatus is the length of a status in bytes. systemd ignores a message of more than 4 KiB.
	maxStatus = 1000
)

// envNotify names systemd's socket if systemd started the agent with Type=notify.
const envNotify = "NOTIFY_SOCKET"

// notifySystemd tells systemd the agent's state, if systemd started it with Type=notify.
func notifySystemd(log *slog.Logger, state string) {
	socket := os.Getenv(envNotify)
	if socket == "" {
		return
	}
	if err := sendState(socket, state); err != nil {
		log.Warn("cannot notify systemd", "state", state, "error", err)
	}
}

func sendState(socket, state string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(notifyLimit)) // fails only for a closed socket
	_, err = conn.Write([]byte(state))
	return err
}

// notifyStatus sets the line that `systemctl status` shows. A line break would begin another state.
func notifyStatus(log *slog.Logger, text string) {
	notifySystemd(log, "STATUS="+words.Head(plain.Text(text), maxStatus))
}

// withHint is an error and its next step in one line.
func withHint(err error) string {
	if next := hint.For(err); next != "" {
		return err.Error() + "; hint: " + next
	}
	return err.Error()
}

// NotifyEnd leaves systemd the reason why the agent has ended; nil: it was stopped. Otherwise
// `systemctl status` would go on showing the last status.
func NotifyEnd(log *slog.Logger, why error) {
	text := ""
	if why != nil {
		text = "ended: " + withHint(why)
	}
	notifyStatus(log, text)
}

// showStatus gives systemd the first line of `earshot status` whenever it changes, until ctx ends.
func (n *node) showStatus(ctx context.Context) error {
	if os.Getenv(envNotify) == "" {
		return nil
	}
	shown := ""
	n.coordinator.WatchStatus(ctx, func(s api.Status) {
		if line, _, _ := strings.Cut(render.Status(s, render.View{}), "\n"); line != shown {
			shown = line
			notifyStatus(n.log, line)
		}
	})
	return nil
}
