// Command testrun runs the steps of a test tier, and ends with one summary of all of them:
//
//	testrun -log FILE STEP...
//	testrun -report FILE...
//
// A step is a shell command, usually `go test -json`. Every step runs, also after a failure. The log
// has all events in the format of `go test -json`. With -report, testrun prints the failures and the
// summary of earlier logs.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

func main() {
	log := flag.String("log", "", "run the arguments as steps, and write their events to this `file`")
	report := flag.Bool("report", false, "read the arguments as logs of earlier runs")
	flag.Parse()
	if flag.NArg() == 0 || *report == (*log != "") {
		flag.Usage()
		os.Exit(2)
	}
	r := newResults(os.Stdout)
	var err error
	if *report {
		err = r.readLogs(flag.Args())
	} else {
		err = r.runSteps(*log, flag.Args())
	}
	if err != nil {
		r.failStep("testrun", err.Error())
	}
	if !r.summarize() {
		os.Exit(1)
	}
}

func (r *results) readLogs(paths []string) error {
	r.quiet = true
	for _, path := range paths {
		log, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(r.read(log), log.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (r *results) runSteps(path string, steps []string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	log, err := os.Create(path)
	if err != nil {
		return err
	}
	defer log.Close()
	r.log = log
	for _, step := range steps {
		if err := r.runStep(step); err != nil {
			return err
		}
	}
	fmt.Fprintf(r.out, "\nFull output: %s\n", path)
	return nil
}

// runStep returns an error only if the step cannot be run or read.
func (r *results) runStep(step string) error {
	name := shorten(step, 100)
	fmt.Fprintln(r.out, "==", name)
	cmd := exec.Command("sh", "-c", step)
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	began, failures := time.Now(), len(r.failed)
	r.plain = nil
	if err := cmd.Start(); err != nil {
		return err
	}
	readErr := r.read(output)
	// A step can fail without a failed test: a linter, or go test with a wrong flag.
	if err := cmd.Wait(); err != nil && len(r.failed) == failures {
		r.failStep(name, string(r.plain)+err.Error())
	}
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	fmt.Fprintf(r.out, "== took %v, CPU time %v\n", time.Since(began).Round(time.Second), cpu.Round(time.Second))
	return readErr
}

func (r *results) read(from io.Reader) error {
	lines := bufio.NewReader(from) // no Scanner: lines have no maximum length
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			r.addLine(line)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
