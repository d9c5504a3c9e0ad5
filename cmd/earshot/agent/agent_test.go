package agent

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
)

func TestFirstSignalStopsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals := make(chan os.Signal, 2)
		signals <- syscall.SIGTERM
		stopped := false
		err := supervise(t.Context(), signals, slog.New(slog.DiscardHandler), func(ctx context.Context) error {
			<-ctx.Done()
			stopped = true
			return ctx.Err()
		})
		if err != nil || !stopped {
			t.Errorf("stopped %v, error %v", stopped, err)
		}
	})
}

func TestSecondSignalForces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals := make(chan os.Signal, 2)
		signals <- syscall.SIGINT
		signals <- syscall.SIGINT
		never := make(chan struct{})
		err := supervise(t.Context(), signals, slog.New(slog.DiscardHandler), func(context.Context) error {
			<-never
			return nil
		})
		if !errors.Is(err, errForced) || hint.IsMisuse(err) {
			t.Errorf("got %v", err)
		}
		close(never)
	})
}

func TestSuperviseReturnsTheAgentsError(t *testing.T) {
	boom := errors.New("boom")
	err := supervise(t.Context(), nil, slog.New(slog.DiscardHandler), func(context.Context) error { return boom })
	assert.ErrorIs(t, err, boom)
}

func TestNotifySystemd(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	require.NoError(t, err)
	defer conn.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	notifySystemd(logger, notifyReady)
	buf := make([]byte, 64)
	n, err := conn.Read(buf)
	require.NoError(t, err)
	assert.Equal(t, "READY=1", string(buf[:n]))

	t.Setenv("NOTIFY_SOCKET", socket+"-gone")
	notifySystemd(logger, notifyReady)
	assert.Contains(t, log.String(), "cannot notify systemd")
}
