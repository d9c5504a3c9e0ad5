package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"earshot/internal/devtools/testenv"
)

// A binary is the compiled tests of a package.
type binary struct {
	pkg, dir, path string
	bubbles        []string // its tests that have one, known after a run that passed
}

// sweep builds the tests once, into dir, and runs them under each seed. It goes on after a failure.
func (j job) sweep(ctx context.Context, seeds, dir string) error {
	from, to, err := parseSeeds(seeds)
	if err != nil {
		return err
	}
	binaries, err := j.build(ctx, dir)
	if err != nil {
		return err
	}
	var replays []string
	ran, failed := 0, 0
	for seed := from; seed <= to; seed++ {
		more, err := j.runSeed(ctx, seed, binaries)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		replays = append(replays, more...)
		ran, failed = ran+1, failed+min(len(more), 1)
	}
	fmt.Fprintln(j.out)
	for _, line := range replays {
		fmt.Fprintln(j.out, line)
	}
	fmt.Fprintf(j.out, "%d of %d seeds failed\n", failed, ran)
	if failed > 0 {
		return errFailed
	}
	return ctx.Err()
}

func parseSeeds(text string) (from, to uint64, err error) {
	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		first, last = "1", text
	}
	from, errFrom := strconv.ParseUint(first, 10, 63)
	to, errTo := strconv.ParseUint(last, 10, 63)
	if errFrom != nil || errTo != nil || from > to {
		return 0, 0, fmt.Errorf("%q names no seeds: say how many (200) or which (41-60)", text)
	}
	return from, to, nil
}

func (j job) build(ctx context.Context, dir string) (binaries []*binary, err error) {
	list := j.command("list", append([]string{"-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}"}, j.packages...)...)
	list.Stderr = j.out
	found, err := list.Output()
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(found)) {
		b := &binary{path: filepath.Join(dir, fmt.Sprint(len(binaries), ".test"))}
		b.pkg, b.dir, _ = strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if err := each(ctx, j.command("test", "-c", "-vet=off", "-o", b.path, b.pkg), func(line string) { fmt.Fprint(j.out, line) }); err != nil {
			return nil, err
		}
		binaries = append(binaries, b)
	}
	if len(binaries) == 0 {
		return nil, errors.New("these packages have no tests")
	}
	return binaries, nil
}

// runSeed prints the output of each package that fails, and returns the commands that replay them.
func (j job) runSeed(ctx context.Context, seed uint64, binaries []*binary) (replays []string, err error) {
	var cpu time.Duration
	for _, b := range binaries {
		cmd := exec.Command(b.path, b.flags(j.flags)...)
		cmd.Dir = b.dir
		cmd.Env = append(cmd.Environ(), fmt.Sprint("SIMSEED=", seed), fmt.Sprint("SIMSWEEP=", seed))
		if b.bubbles != nil { // one goroutine of a bubble runs at a time, so a second thread only spins
			cmd.Env = append(cmd.Env, "GOMAXPROCS=1", "GOGC=1000")
		}
		var output strings.Builder
		failed, bubbles := failures{}, []string{}
		err := each(ctx, cmd, func(line string) {
			if name, ok := strings.CutPrefix(line, "bubble: "); ok {
				name, _, _ = strings.Cut(strings.TrimSpace(name), "/")
				bubbles = append(bubbles, name)
			} else if testenv.IsReport(line) {
				fmt.Fprint(j.out, line)
			} else if line != "\n" {
				failed.read(line)
				output.WriteString(line)
			}
		})
		switch {
		case err == nil:
			slices.Sort(bubbles)
			b.bubbles = slices.Compact(bubbles)
		case errors.Is(err, errFailed) && ctx.Err() == nil:
			replays = append(replays, replay(seed, b.pkg, j.flags, failed[""]))
			fmt.Fprintf(j.out, "%s%s\n", &output, replays[len(replays)-1])
		default:
			return nil, err
		}
		cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	fmt.Fprintf(j.out, "seed %d: %d of %d packages failed, CPU time %v\n", seed, len(replays), len(binaries), cpu.Round(time.Second))
	return replays, nil
}

// flags turns flags of go test into flags of the test binary. Tests without a bubble do not depend on
// the seed, so they are left out once they are known.
func (b *binary) flags(ofGoTest []string) []string {
	flags := []string{"-test.timeout=10m"}
	if b.bubbles != nil {
		flags = append(flags, "-test.run="+only(b.bubbles))
	}
	for _, word := range ofGoTest {
		if name, _, _ := strings.Cut(word, "="); strings.HasPrefix(name, "-") && !strings.Contains(name, ".") {
			word = "-test." + word[1:]
		}
		flags = append(flags, word)
	}
	return flags
}
