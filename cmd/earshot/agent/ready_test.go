package agent

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
)

func TestHowLongSystemdWaitsForANodeWithoutRules(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		boots                        bool
		opensAfter, rulesAfter, want time.Duration
	}{
		"a boot without a quorum":    {boots: true, rulesAfter: never, want: bootWait},
		"a boot without the key":     {boots: true, opensAfter: never, rulesAfter: never, want: bootWait},
		"a restart that takes long":  {rulesAfter: 8 * time.Second, want: never},
		"a restart without a quorum": {rulesAfter: never, want: startWait},
		"a restart with a late key":  {opensAfter: 20 * time.Second, rulesAfter: never, want: 20 * time.Second},
		"a restart without the key":  {opensAfter: 2 * never, rulesAfter: never, want: never},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, ended := time.Now(), never
			job := &startJob{answers: make(chan struct{}), end: func() { ended = time.Since(began) }}
			defer time.AfterFunc(c.opensAfter, func() { close(job.answers) }).Stop()
			ctx, cancel := context.WithTimeout(t.Context(), c.rulesAfter)
			defer cancel()
			job.limit(ctx, func(context.Context) bool { return c.boots })
			if ended != c.want {
				t.Errorf("%s: the limit ends the wait after %v, want %v", name, ended, c.want)
			}
		})
	}
}

// A power cut is no crash of the start, also if the node has waited for its quorum until then.
func TestALongWaitForAQuorumIsNoCrash(t *testing.T) {
	t.Setenv(envNotify, "/run/notify")
	s, words := startsIn(t.TempDir()), LastWords{t.TempDir() + "/sock"}
	synctest.Test(t, func(t *testing.T) {
		_ = s.run(t.Context(), words, slog.New(slog.DiscardHandler), func(func()) error {
			time.Sleep(2 * steadyRun)
			_, err := os.Stat(s.file)
			assert.Error(t, err, "the start still counts")
			return nil
		})
	})
}

func TestTheStatusForSystemdIsOneShortLine(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenPacket("unixgram", socket)
	require.NoError(t, err)
	defer conn.Close()
	t.Setenv(envNotify, socket)
	for why, want := range map[error]string{
		nil: "STATUS=",
		hint.Add(errors.New("a\nREADY=1\x00"), "b"): "STATUS=ended: a READY=1 ; hint: b",
		errors.New(strings.Repeat("ä", 5000)):       "STATUS=ended: " + strings.Repeat("ä", (maxStatus-len("ended: "))/2),
	} {
		NotifyEnd(slog.New(slog.DiscardHandler), why)
		buf := make([]byte, 1<<16)
		if n, _, err := conn.ReadFrom(buf); err != nil || string(buf[:n]) != want {
			t.Errorf("got %q (%v), want %q", buf[:n], err, want)
		}
	}
}
