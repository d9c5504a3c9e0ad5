package setup

import (
	"context"

	"earshot/cmd/earshot/host/units"
)

// LeftMark is an empty file in the data directory of a node that has left its cluster. The agent does not
// start while it is there. Init and Join remove it.
const LeftMark = "left"

// Disable stops the agent's systemd unit, keeps it from starting at boot, and removes its order with the
// servers. It reports whether there is one.
func Disable(ctx context.Context) (found bool, err error) {
	if !hasUnit(ctx) {
		return false, nil
	}
	return true, disable(ctx)
}

func disable(ctx context.Context) error {
	if err := systemctl(ctx, "disable", "--now", unit); err != nil {
		return err
	}
	_ = systemctl(ctx, "reset-failed", unit) // the agent has ended with status 2; this fails if the unit is not loaded
	return units.Systemd{Ctl: units.Ctl}.Unorder(ctx, unit)
}
