// Package keepalived knows this machine's keepalived: its systemd unit, its files, and what it does beside moving
// addresses. It never edits keepalived's files.
package keepalived

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/host/units"
)

// Unit is keepalived's unit in every distribution.
const Unit = "keepalived.service"

// ByHand is the hint for a site that the commands cannot move.
const ByHand = `follow "By hand" in docs/from-keepalived.md`

// ErrMissing is the error of Find on a machine without keepalived.
var ErrMissing = errors.New("this machine has no keepalived")

// A Daemon is what systemd says about keepalived.
type Daemon struct {
	Runs bool
	// arguments is the command line of the running process.
	arguments []string
	// dependents are units that stop with keepalived, or start it.
	dependents []string
	// execStop is that property of the unit.
	execStop string
}

// Find asks systemd.
func Find(ctx context.Context) (Daemon, error) {
	systemd := units.Systemd{Ctl: units.Ctl}
	if !systemd.Runs() {
		return Daemon{}, hint.Add(errors.New("this machine has no systemd, which must stop and start keepalived"), ByHand)
	}
	ties := []string{"RequiredBy", "BoundBy", "ConsistsOf", "WantedBy", "UpheldBy"}
	unit, err := systemd.ShowOne(ctx, "LoadState,MainPID,ExecStop,"+strings.Join(ties, ","), Unit)
	if err != nil {
		return Daemon{}, err
	}
	isMasked := unit["LoadState"] == "masked" && isInstalled()
	if unit["LoadState"] != "loaded" && !isMasked {
		return Daemon{}, hint.Add(fmt.Errorf("%w: %s is %s", ErrMissing, Unit, unit["LoadState"]), "install its package")
	}
	d := Daemon{Runs: unit["MainPID"] != "0", execStop: unit["ExecStop"]}
	line, _ := os.ReadFile("/proc/" + unit["MainPID"] + "/cmdline") // there is none unless it runs
	d.arguments = strings.Split(string(line), "\x00")
	for _, tie := range ties {
		d.dependents = append(d.dependents, unit.List(tie)...)
	}
	d.dependents = slices.DeleteFunc(d.dependents, func(name string) bool { return strings.HasSuffix(name, ".target") })
	slices.Sort(d.dependents)
	d.dependents = slices.Compact(d.dependents)
	return d, nil
}

// option returns the value of an option of the running process, or "".
func (d Daemon) option(short, long string) string {
	for i, argument := range d.arguments {
		takesNext := argument == short || argument == long
		switch {
		case takesNext && i+1 < len(d.arguments):
			return d.arguments[i+1]
		case strings.HasPrefix(argument, long+"="):
			return argument[len(long)+1:]
		case strings.HasPrefix(argument, short):
			return argument[len(short):]
		}
	}
	return ""
}

// Stop waits until keepalived has ended.
func Stop(ctx context.Context) error { return ctl(ctx, "stop") }

// BeginStop returns at once. keepalived gives its addresses up first, and ends a second later.
func BeginStop(ctx context.Context) error { return ctl(ctx, "stop", "--no-block") }

// Start waits for a stop that is under way, and starts keepalived.
func Start(ctx context.Context) error { return ctl(ctx, "start") }

// Enable has keepalived start at boot.
func Enable(ctx context.Context) error { return ctl(ctx, "enable") }

func ctl(ctx context.Context, args ...string) error {
	_, err := units.Ctl(ctx, append(args, Unit)...)
	return err
}
