package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/internal/devtools/mutants/switches"
)

// A suite is the compiled tests of one package.
type suite struct {
	workspace
	dir, binary string
	tests       []*test  // the quickest first
	killers     sync.Map // by function, the test that has last noticed a change in it
}

// A test is what a run without a mutant has shown.
type test struct {
	name      string
	cpu, wall time.Duration
	differs   map[string]bool // the mutants that would have computed another value. It can notice no other
}

var (
	testName    = regexp.MustCompile(`(?m)^Test\w+$`)
	differsLine = regexp.MustCompile(switches.Differs + `(\S+)\n`)

	errNoTests = errors.New("no test can run")
)

// testEnvironment makes the runs repeat, with the seed of make test. A failure is neither shrunk nor saved.
var testEnvironment = []string{
	"SIMSEED=1", "SIMSWEEP=1", "GOMAXPROCS=1", "GOGC=400", "RAPID_SEED=1", "RAPID_NOFAILFILE=1", "RAPID_SHRINKTIME=0s",
}

// newSuite builds a package's tests, and runs each without a mutant. All must pass.
func (w workspace) newSuite(ctx context.Context, goTest []string, t target) (*suite, error) {
	s := &suite{workspace: w, dir: t.dir, binary: filepath.Join(w.temp, filepath.Base(t.dir)+".test")}
	build := slices.Concat(goTest, []string{"./" + t.dir, "-c", "-vet=off", "-o", s.binary})
	out, err := w.command(ctx, ".", "go", build...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("build the tests of %s: %w\n%s", t.dir, err, out)
	}
	out, err = w.command(ctx, t.dir, s.binary, "-test.list="+cmp.Or(t.tests, ".")).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("list the tests of %s: %w\n%s", t.dir, err, out)
	}
	for _, name := range testName.FindAllString(string(out), -1) {
		s.tests = append(s.tests, &test{name: name, differs: map[string]bool{}})
	}
	if len(s.tests) == 0 {
		return nil, fmt.Errorf("%s: %w: %s", t.dir, errNoTests, strings.TrimSpace(string(out)))
	}
	if err := inParallel(ctx, s.tests, s.measure); err != nil {
		return nil, err
	}
	slices.SortStableFunc(s.tests, func(a, b *test) int { return cmp.Compare(a.wall, b.wall) })
	return s, nil
}

func (s *suite) measure(ctx context.Context, t *test) error {
	began := time.Now()
	cmd := s.testCommand(ctx, t, "", time.Hour)
	cmd.Args = append(cmd.Args, "-test.timeout=10m")
	out, err := cmd.CombinedOutput()
	if err != nil {
		out = differsLine.ReplaceAll(out, nil)
		return fmt.Errorf("%s in %s fails without a mutant, so mend that first: %w\n%s", t.name, s.dir, err, out)
	}
	t.wall = time.Since(began)
	t.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	for _, match := range differsLine.FindAllSubmatch(out, -1) {
		t.differs[string(match[1])] = true
	}
	return nil
}

// try looks for a test that notices the mutant.
func (s *suite) try(ctx context.Context, m *mutant) error {
	for _, t := range s.candidates(m) {
		result, err := s.run(ctx, t, m)
		if result == failed { // one failure may be chance, in a test with a real clock
			result, err = s.run(ctx, t, m)
		}
		if err != nil {
			return err
		}
		if result != passed {
			m.killer = t.name
			s.killers.Store(m.function, t)
			return nil
		}
	}
	return nil
}

// candidates returns the tests that can notice a mutant. The likeliest comes first, and then the quickest.
func (s *suite) candidates(m *mutant) (tests []*test) {
	likeliest, _ := s.killers.Load(m.function)
	for _, t := range s.tests {
		switch {
		case !t.differs[m.id]:
		case t == likeliest:
			tests = slices.Insert(tests, 0, t)
		default:
			tests = append(tests, t)
		}
	}
	return tests
}

// A result is how a test has ended under a mutant.
type result int

const (
	passed result = iota
	failed
	looped
)

// run runs a test with a mutant. An endless loop fails by its CPU time, which a busy machine does not use up.
// A test that only takes too long by the clock has noticed nothing.
func (s *suite) run(ctx context.Context, t *test, m *mutant) (result, error) {
	limited, cancel := context.WithTimeout(ctx, time.Minute+10*t.wall)
	defer cancel()
	err := s.testCommand(limited, t, m.id, time.Second+5*t.cpu).Run()
	if limited.Err() != nil {
		return passed, ctx.Err()
	}
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case !exited:
		return passed, err
	case exit.Exited():
		return failed, nil
	}
	return looped, nil // the limit has killed it
}

func (s *suite) testCommand(ctx context.Context, t *test, mutantID string, cpu time.Duration) *exec.Cmd {
	limit := fmt.Sprintf(`ulimit -t %.0f; exec "$0" "$@"`, cpu.Seconds())
	cmd := s.command(ctx, s.dir, "sh", "-c", limit, s.binary,
		"-test.short", "-test.failfast", "-test.parallel=8", "-test.run=^"+t.name+"$")
	cmd.Env = slices.Concat(cmd.Env, testEnvironment, []string{switches.Variable + "=" + mutantID})
	return cmd
}

// inParallel calls do for each item, on all cores. The first error cancels the other calls.
func inParallel[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	for _, item := range items {
		group.Go(func() error { return do(ctx, item) })
	}
	return group.Wait()
}
