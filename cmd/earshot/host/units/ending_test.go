package units

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWhyTheAgentEnds(t *testing.T) {
	for name, tc := range map[string]struct {
		state, jobs string
		want        Ending
	}{
		"a reboot":              {"stopping\n", "7 earshot.service stop running\n", Shutdown},
		"systemctl stop":        {"degraded\n", "6 nginx.service   stop waiting\n7 earshot.service stop running\n", Stop},
		"systemctl restart":     {"running\n", "7 earshot.service restart running\n", Restart},
		"another unit stops":    {"running\n", "7 old-earshot.service stop running\n", Restart},
		"kill":                  {"running\n", "", Restart},
		"systemd does not tell": {"Failed to connect to bus\n", "Failed to connect to bus\n", Restart},
	} {
		s := newFakeSystemd(t, "/sys/fs/cgroup").Systemd
		s.Ctl = func(_ context.Context, args ...string) (string, error) {
			if args[0] == "is-system-running" {
				return tc.state, errors.New("exit status 1")
			}
			return tc.jobs, nil
		}
		assert.Equal(t, tc.want, s.Ending(t.Context()), name)
	}
}
