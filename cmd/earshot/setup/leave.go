package setup

import "context"

// LeftMark is an empty file in the data directory of a node that has left its cluster. The agent does not
// start while it is there. Init and Join remove it.
const LeftMark = "left"

// Disable stops the agent's systemd unit and keeps it from starting at boot. It reports whether there is one.
func Disable(ctx context.Context) (found bool, err error) {
	if !hasUnit(ctx) {
		return false, nil
	}
	if err := systemctl(ctx, "disable", "--now", unit); err != nil {
		return true, err
	}
	_ = systemctl(ctx, "reset-failed", unit) // the agent has ended with status 2; this fails if the unit is not loaded
	return true, nil
}
