package units

import (
	"context"
	"slices"
	"strings"
)

// Ending is why this process got a signal to end.
type Ending int

// The endings.
const (
	Restart  Ending = iota // also if systemd has not sent the signal, or does not answer
	Stop                   // systemctl stop
	Shutdown               // of the whole machine
)

// Ending asks systemd for it. The signal is the same in all cases.
func (s Systemd) Ending(ctx context.Context) Ending {
	// The exit status is no help: it is 1 for any state but "running".
	if state, _ := s.Ctl(ctx, "is-system-running"); strings.TrimSpace(state) == "stopping" {
		return Shutdown
	}
	own := s.own()
	if !s.Runs() || own == "" {
		return Restart
	}
	jobs, _ := s.Ctl(ctx, "list-jobs", "--no-legend", "--full")
	for line := range strings.Lines(jobs) { // number, unit, type and state
		if f := strings.Fields(line); len(f) > 2 && slices.Equal(f[1:3], []string{own, "stop"}) {
			return Stop
		}
	}
	return Restart
}
