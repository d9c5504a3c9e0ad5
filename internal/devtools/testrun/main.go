// Command testrun runs the steps of a test tier, and ends with one summary of all of them:
//
//	testrun -log FILE STEP...
//	testrun -report FILE...
//
// A step is a shell command, usually `go test -json`. Every step runs, also after a failure. One that
// ends in & runs beside the next, and its output follows the next step's. The log has all events in the
// format of `go test -json`. With -report, testrun prints the failures and the summary of earlier logs.
package main

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"earshot/internal/devtools/testenv"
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
	if err := testenv.MkdirAll(filepath.Dir(path)); err != nil {
		return err
	}
	os.Remove(path) // it may be root's
	log, err := os.Create(path)
	if err != nil {
		return err
	}
	defer log.Close()
	r.log = log
	if err := r.runAll(steps); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "\nFull output: %s\n", path)
	return nil
}

// runAll returns an error only if a step cannot be run or read.
func (r *results) runAll(steps []string) error {
	var beside []*step
	for i, command := range steps {
		command, background := strings.CutSuffix(command, "&")
		s, err := start(command, background)
		if err != nil {
			return err
		}
		beside = append(beside, s)
		if background && i < len(steps)-1 {
			continue
		}
		for ; len(beside) > 0; beside = beside[:len(beside)-1] {
			if err := r.finish(beside[len(beside)-1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// A step is a command that has been started.
type step struct {
	name   string
	cmd    *exec.Cmd
	output io.Reader
	took   time.Duration
	err    error
}

func start(command string, background bool) (*step, error) {
	from, to := io.Pipe()
	s := &step{name: shorten(command, 100), cmd: exec.Command("sh", "-c", command), output: from}
	s.cmd.Stdout = to
	if background { // nobody reads yet, so the output is kept until the command has ended
		kept := new(bytes.Buffer)
		s.cmd.Stdout, s.output = kept, io.MultiReader(from, kept)
	}
	s.cmd.Stderr = s.cmd.Stdout
	began := time.Now()
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		s.err = s.cmd.Wait()
		s.took = time.Since(began)
		to.Close()
	}()
	return s, nil
}

// finish reads a step's output, which ends when its command has.
func (r *results) finish(s *step) error {
	fmt.Fprintln(r.out, "==", s.name)
	failures := len(r.failed)
	r.plain = nil
	if err := r.read(s.output); err != nil {
		return err
	}
	// A step can fail without a failed test: a linter, or go test with a wrong flag.
	if s.err != nil && len(r.failed) == failures {
		r.failStep(s.name, string(r.plain)+s.err.Error())
	}
	cpu := s.cmd.ProcessState.UserTime() + s.cmd.ProcessState.SystemTime()
	fmt.Fprintf(r.out, "== took %v, CPU time %v\n", s.took.Round(time.Second), cpu.Round(time.Second))
	return nil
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
