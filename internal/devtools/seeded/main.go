package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// errFailed ends a run whose output says what has failed.
var errFailed = errors.New("tests failed")

func main() {
	seed := flag.Uint64("seed", 1, "the seed")
	seeds := flag.String("sweep", "", "run the tests with bubbles under these `seeds`: 200 for 1 to 200, or 41-60")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: seeded [-seed N | -sweep FROM-TO] PACKAGE... [flags of go test]")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Stdout, *seed, *seeds, flag.Args())
	stop()
	if err != nil {
		if !errors.Is(err, errFailed) {
			fmt.Fprintln(os.Stderr, "seeded:", err)
		}
		os.Exit(1)
	}
}

// A job is the tests to run.
type job struct {
	toolchain
	packages, flags []string
	out             io.Writer
}

func run(ctx context.Context, out io.Writer, seed uint64, seeds string, args []string) error {
	j := job{packages: args, out: out}
	if i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }); i >= 0 {
		j.packages, j.flags = args[:i], args[i:]
	}
	dir, err := os.MkdirTemp("", "seeded")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	j.toolchain, err = installedGo()
	if err != nil {
		return err
	}
	// The overlay switches goroutines only where they block, which would hide races.
	err = errors.New("the race detector needs Go's own scheduler")
	if !slices.Contains(j.flags, "-race") {
		err = j.useOverlay(dir)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && seeds != "":
		return fmt.Errorf("no sweep with %s, since seeds would not repeat: %w", j.GOVERSION, err)
	case err != nil:
		fmt.Fprintf(out, "seeded: the tests run without the overlay, and seeds do not repeat (%s: %v). See go doc ./internal/devtools/seeded\n", j.GOVERSION, err)
	case seeds != "":
		return j.sweep(ctx, seeds, dir)
	}
	return j.test(ctx, seed)
}

// test runs go test, and adds to its output how to replay each package that fails.
func (j job) test(ctx context.Context, seed uint64) error {
	cmd := j.command("test", slices.Concat(j.packages, j.flags)...)
	if j.overlay == "" {
		cmd.Env = append(cmd.Environ(), "SIMSEED=")
		return each(ctx, cmd, func(line string) { fmt.Fprint(j.out, line) })
	}
	cmd.Env = append(cmd.Env, fmt.Sprint("SIMSEED=", seed))
	failed := failures{}
	return each(ctx, cmd, func(line string) {
		fmt.Fprint(j.out, line)
		if pkg, tests := failed.read(line); pkg != "" {
			fmt.Fprintln(j.out, replay(seed, pkg, j.flags, tests))
		}
	})
}
