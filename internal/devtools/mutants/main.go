package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"
)

// A job is one run of the command.
type job struct {
	checkout       string
	goTest         []string // the arguments of go that build tests
	packages       []string
	pattern        string
	retry          string // a file with an earlier report
	quick, verbose bool
	out            io.Writer
}

func main() {
	j := job{checkout: ".", goTest: []string{"run", "./internal/devtools/seeded"}, out: os.Stdout}
	flag.BoolVar(&j.quick, "quick", false, "run only the tests of a mutant's own package")
	flag.BoolVar(&j.verbose, "v", false, "print every mutant, with the test that notices it or the reason")
	flag.StringVar(&j.pattern, "run", "", "try only the mutants whose names match this `pattern`")
	flag.StringVar(&j.retry, "retry", "", "try only the mutants that the report in this `file` names")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: mutants [-quick] [-v] [-run PATTERN] [-retry FILE] [PACKAGE...]")
		flag.PrintDefaults()
	}
	flag.Parse()
	j.packages = flag.Args()
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE}
	ctx, stop := signal.NotifyContext(context.Background(), ends...)
	err := j.run(ctx)
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func (j job) run(ctx context.Context) (err error) {
	l, err := readLists(j.checkout)
	if err != nil {
		return err
	}
	temp, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(temp)) }()
	w := workspace{root: filepath.Join(temp, "source"), temp: temp}
	mutants, err := j.prepare(ctx, w, l)
	if err != nil {
		return err
	}
	for _, t := range l.mutated {
		own := filter(mutants, func(m *mutant) bool { return filepath.Dir(m.path) == t.dir })
		if err := j.test(ctx, w, t, own); err != nil {
			return err
		}
	}
	if j.quick {
		return j.report(mutants)
	}
	for _, t := range l.wider {
		untried := filter(mutants, func(m *mutant) bool { return m.unexplained() && filepath.Dir(m.path) != t.dir })
		if err := j.test(ctx, w, t, untried); err != nil {
			return err
		}
	}
	return j.report(mutants)
}

// prepare writes the source with the selected mutants into the workspace, and returns them.
func (j job) prepare(ctx context.Context, w workspace, l *lists) ([]*mutant, error) {
	selected, err := selectPackages(j.checkout, l.mutated, j.packages)
	if err != nil {
		return nil, err
	}
	isWanted, err := j.nameFilter()
	if err != nil {
		return nil, err
	}
	if err := w.copySource(j.checkout); err != nil {
		return nil, err
	}
	all, err := w.derive(ctx, l)
	if err != nil {
		return nil, err
	}
	mutants := filter(all.mutants, func(m *mutant) bool {
		return selected[filepath.Dir(m.path)] && isWanted(m.name)
	})
	if len(mutants) == 0 {
		return nil, fmt.Errorf("no mutant matches -run and -retry: name a function of %s", listsDir)
	}
	for path, text := range all.files {
		if !selected[filepath.Dir(path)] {
			continue
		}
		if err := w.write(path, []byte(text)); err != nil {
			return nil, err
		}
	}
	return mutants, nil
}

// nameFilter selects mutants by -run and -retry.
func (j job) nameFilter() (func(name string) bool, error) {
	pattern, err := regexp.Compile(j.pattern)
	if err != nil {
		return nil, fmt.Errorf("-run: %w", err)
	}
	if j.retry == "" {
		return pattern.MatchString, nil
	}
	report, err := os.ReadFile(j.retry)
	if err != nil {
		return nil, fmt.Errorf("-retry: %w", err)
	}
	return func(name string) bool {
		return pattern.MatchString(name) && bytes.Contains(report, []byte(": "+name+"\n"))
	}, nil
}

// test tries mutants with the tests of one package.
func (j job) test(ctx context.Context, w workspace, t target, mutants []*mutant) error {
	if len(mutants) == 0 {
		return nil
	}
	began := time.Now()
	s, err := w.newSuite(ctx, j.goTest, t)
	if errors.Is(err, errNoTests) { // they may need root. The mutants survive, and the other packages go on
		fmt.Fprintln(j.out, err)
		return nil
	}
	if err != nil {
		return err
	}
	if err := inParallel(ctx, mutants, s.try); err != nil {
		return err
	}
	fmt.Fprintf(j.out, "%-30s %3d tests notice %3d of %3d mutants  %v\n", t.dir, len(s.tests),
		len(filter(mutants, (*mutant).noticed)), len(mutants), time.Since(began).Round(time.Second))
	return nil
}

func filter(mutants []*mutant, keep func(*mutant) bool) []*mutant {
	return slices.DeleteFunc(slices.Clone(mutants), func(m *mutant) bool { return !keep(m) })
}
