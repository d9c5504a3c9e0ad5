package lab

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ExitUsage is the exit status for a wrong command line.
const ExitUsage = 2

// Tool is a command that uses earshot in a lab, such as the demo.
type Tool struct {
	Name string
	// Bin is the earshot program. If it is empty, the tool builds it.
	Bin string
	// Before runs outside the namespaces, see Program. May be nil.
	Before func() error
	// Run runs inside the namespaces. A signal ends ctx.
	Run   func(ctx context.Context, bin string) error
	Roles map[string]Role
	// ManyLabs: see Program.
	ManyLabs bool
}

// Main runs the tool and returns its exit status.
func (t Tool) Main() int {
	return Program{Before: t.prepare, Run: t.run, Roles: t.Roles, ManyLabs: t.ManyLabs}.Main()
}

func (t Tool) prepare() error {
	if err := endWithParent(); err != nil {
		return err
	}
	if t.Before != nil {
		if err := t.Before(); err != nil {
			return err
		}
	}
	if t.Bin != "" {
		return nil
	}
	return Build(DefaultBin)
}

func (t Tool) run() int {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM, unix.SIGHUP)
	defer stop()
	if err := t.runWithBin(ctx); err != nil {
		fmt.Fprintf(os.Stderr, "\n%s: %v\n", t.Name, err)
		return exitFailed
	}
	return 0
}

func (t Tool) runWithBin(ctx context.Context) error {
	bin, err := filepath.Abs(cmp.Or(t.Bin, DefaultBin))
	if err != nil {
		return err
	}
	return t.Run(ctx, bin)
}
