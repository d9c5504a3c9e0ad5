package agent

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/cmd/earshot/hint"
)

// startingIn opens a node that lacks something for a time.
func startingIn(t *testing.T, missing time.Duration, why error) (took time.Duration, log string, err error) {
	synctest.Test(t, func(t *testing.T) {
		var text bytes.Buffer
		begun := time.Now()
		_, err = openPatiently(t.Context(), LastWords{t.TempDir() + "/sock"}, slog.New(slog.NewTextHandler(&text, nil)), func() (*node, error) {
			if time.Since(begun) < missing {
				return nil, why
			}
			return &node{}, nil
		})
		took, log = time.Since(begun), text.String()
	})
	return took, log, err
}

// systemd starts an agent again at once, for ever. So an agent that lacks something waits for
// it, and says so once.
func TestAgentUnderSystemdWaitsForWhatIsMissing(t *testing.T) {
	missing := errors.New("no interface eth1")
	t.Setenv(envNotify, "/run/notify")
	if took, log, err := startingIn(t, 5*time.Second, missing); err != nil || took != 5*time.Second || strings.Count(log, `reason="no interface eth1"`) != 1 {
		t.Errorf("started after %v, %v:\n%s", took, err, log)
	}
	if took, _, err := startingIn(t, time.Hour, missing); !errors.Is(err, missing) || took != retryTime {
		t.Errorf("ended after %v, %v", took, err)
	}
	if took, _, err := startingIn(t, time.Hour, hint.Misuse(missing)); err == nil || took != 0 {
		t.Errorf("a wrong configuration ended it after %v, %v", took, err)
	}
	t.Setenv(envNotify, "")
	if took, _, err := startingIn(t, time.Hour, missing); !errors.Is(err, missing) || took != 0 {
		t.Errorf("started by hand, it ended after %v, %v", took, err)
	}
}
