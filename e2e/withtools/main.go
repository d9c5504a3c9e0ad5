// Command withtools runs a command that finds the programs which tests need beside Go:
//
//	go run ./e2e/withtools [-long] go test ./nft/...
//
// What is missing is installed for that command alone: the machine stays as it is. What cannot be
// installed is named, and its tests are skipped, or fail in CI. internal/devtools/testenv lists the tools.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

func main() {
	long := flag.Bool("long", false, "also find what only long tests need")
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(lab.ExitUsage)
	}
	tier := testenv.Test
	switch {
	case *long:
		tier = testenv.Long
	case testenv.InCI():
		tier = testenv.CI
	}
	if *long {
		if err := testenv.InstallKubernetes(os.Stderr); err != nil {
			fmt.Fprintln(os.Stderr, "a test will lack its tools:", err)
		}
	}
	if err := lab.Need(os.Stderr, testenv.Packages(tier)); err != nil {
		fmt.Fprintln(os.Stderr, "some tests will lack their tools:", err)
	}
	fmt.Fprintln(os.Stderr, run(flag.Args()))
	os.Exit(1)
}

// run becomes another program. It returns only if it cannot.
func run(command []string) error {
	if err := os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return err
	}
	path, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("start %s: %w", path, syscall.Exec(path, command, os.Environ()))
}
