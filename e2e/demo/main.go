// Command demo shows Earshot at work in under a minute. Run it with `make demo`.
//
// It builds three nodes and a client in network namespaces. The client sends real HTTP requests
// while a node has a hiccup, is taken out and brought back, and while another one loses power and
// returns. All figures are measured from the client's answers.
//
// It needs root, and leaves nothing behind. The exit status is 0 if no request failed but
// those that the power loss broke.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// limit is the time for everything but building the program.
const limit = 58 * time.Second

func main() { os.Exit(start(os.Args[1:])) }

// start runs the demo inside new namespaces.
func start(args []string) int {
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	bin := flags.String("bin", "", "the earshot `program`; it is built from this module by default")
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil || flags.NArg() > 0:
		return lab.ExitUsage
	}
	return lab.Tool{Name: "demo", Bin: *bin, Run: play, Roles: load.Roles()}.Main()
}

// play runs the demo within the time limit.
func play(ctx context.Context, bin string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done within %v", limit))
	defer cancel()
	err := run(ctx, bin, newDisplay(os.Stdout))
	if err != nil && ctx.Err() != nil && !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return context.Cause(ctx)
	}
	return err
}

// run builds the cluster, runs all steps and removes the cluster.
func run(ctx context.Context, bin string, d *display) (err error) {
	d.say("Starting three nodes and a client, each in a network namespace of this machine ...")
	c, err := newCluster(ctx, bin)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	s := newPresentation(c, d)
	if err := s.playAll(ctx); err != nil {
		return fmt.Errorf("%w%s", err, c.LogTails(logLines))
	}
	return s.end()
}
