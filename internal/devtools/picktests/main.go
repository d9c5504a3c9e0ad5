// Command picktests runs go test on the tests that it picks from the source, so the Makefile keeps no list of tests:
//
//	picktests [-with MARK] [-without MARK] [-long] [-shard I/N] [-seed N] PACKAGE... [flags of go test]
//
// A mark is a function that the test itself calls, such as testenv.Slow. The whole name of a test is a mark, too.
// A mark could skip its own test, but not the tests without it, and -long has no mark. So the source is read.
// It is an error if no test is picked. Among the flags of go test, -run and -skip replace those of picktests.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

func main() {
	fmt.Fprintln(os.Stderr, "picktests:", run(os.Args[1:]))
	os.Exit(1)
}

// run returns only if it fails, because go test replaces this process.
func run(args []string) error {
	command, err := goTest(args)
	if err != nil {
		return err
	}
	return execute(command)
}

// goTest returns the command that runs the picked tests.
func goTest(args []string) ([]string, error) {
	var f filter
	own := flag.NewFlagSet("picktests", flag.ContinueOnError)
	own.StringVar(&f.with, "with", "", "pick the tests with this `mark`")
	own.StringVar(&f.without, "without", "", "leave out the tests with this `mark`")
	own.BoolVar(&f.long, "long", false, "pick the tests that a short run skips or shortens")
	own.Func("shard", "deal the tests out to N shards, and pick shard `I/N`", f.setShard)
	seed := own.String("seed", "", "run the tests under internal/devtools/seeded, with this `seed`")
	if err := own.Parse(args); err != nil {
		return nil, err
	}
	patterns, flags := own.Args(), []string(nil)
	if i := slices.IndexFunc(patterns, func(arg string) bool { return strings.HasPrefix(arg, "-") }); i >= 0 {
		patterns, flags = patterns[:i], patterns[i:]
	}
	packages, err := readPackages(patterns, flags)
	if err != nil {
		return nil, err
	}
	picked, err := f.arguments(packages)
	if err != nil {
		return nil, err
	}
	command := []string{"go", "test"}
	if *seed != "" {
		command = []string{"go", "run", "earshot/internal/devtools/seeded", "-seed", *seed}
	}
	return slices.Concat(command, picked, flags), nil
}

// execute replaces this process with a command. It returns only if it cannot.
func execute(command []string) error {
	path, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("start %s: %w", path, syscall.Exec(path, command, os.Environ()))
}
