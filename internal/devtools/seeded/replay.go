package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// each runs a command, and hands over each line of its output.
func each(ctx context.Context, cmd *exec.Cmd, f func(line string)) error {
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Signal(os.Interrupt) })() // it may have ended
	// No Scanner: lines have no maximum length.
	for lines := bufio.NewReader(output); err == nil; {
		var line string
		line, err = lines.ReadString('\n')
		if line != "" {
			f(line)
		}
	}
	err = cmd.Wait()
	if _, exited := errors.AsType[*exec.ExitError](err); exited {
		return errFailed
	}
	return err
}

var (
	failedTest    = regexp.MustCompile(`^--- FAIL: ([^/ ]+)`)
	failedPackage = regexp.MustCompile(`^FAIL\t(\S+)\t`) // a failed build has no second tab
)

// failures has the tests that have failed, by package. Without -json, the packages come one after
// the other, and all have the key "".
type failures map[string][]string

// read takes a line of go test. At the end of a package that has failed, it returns that and its failed tests.
func (f failures) read(line string) (pkg string, tests []string) {
	var e struct{ Package, Output string }
	if json.Unmarshal([]byte(line), &e) != nil {
		e.Output = line
	}
	if m := failedTest.FindStringSubmatch(e.Output); m != nil && !slices.Contains(f[e.Package], m[1]) {
		f[e.Package] = append(f[e.Package], m[1])
	}
	if m := failedPackage.FindStringSubmatch(e.Output); m != nil {
		defer delete(f, e.Package)
		return m[1], f[e.Package]
	}
	return "", nil
}

var (
	idleFlag  = regexp.MustCompile(`^-(json$|count=1$|(vet|p|parallel|timeout)=)`) // changes nothing in a bubble
	selection = regexp.MustCompile(`^-(run|skip)=`)                                // may list a hundred tests
	plainWord = regexp.MustCompile(`^[\w./=,:-]+$`)
)

// replay is the command that runs these tests again. After a crash no test is known, and it runs the package.
func replay(seed uint64, pkg string, flags, tests []string) string {
	words := slices.DeleteFunc(slices.Clone(flags), idleFlag.MatchString)
	if len(tests) > 0 {
		words = slices.DeleteFunc(words, selection.MatchString)
		words = append(words, "-run", only(tests))
	}
	var command strings.Builder
	fmt.Fprintf(&command, "replay: go run ./internal/devtools/seeded -seed %d %s", seed, pkg)
	for _, word := range words {
		if !plainWord.MatchString(word) {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		command.WriteString(" " + word)
	}
	return command.String()
}

// only is the pattern of -run for these tests.
func only(tests []string) string { return "^(" + strings.Join(tests, "|") + ")$" }
