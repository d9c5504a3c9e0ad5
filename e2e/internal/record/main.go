// Command record writes a data directory for the tests of raftstore. It runs a cluster of three
// agents through a scenario, kills them, and packs the data directory of n2. Run it as root from the
// module's root:
//
//	go run ./e2e/internal/record -format 4 -release 12bdaf1   # raftstore/testdata/release-12bdaf1-format-4
//	go run ./e2e/internal/record -format 5                    # this tree: raftstore/testdata/format-5
//
// For a new format, add a step to scenario.go that uses what the format brings.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"earshot/e2e/lab"
	"earshot/internal/devtools/release"
)

// readerSource is a program that writes down what its version reads from a data directory.
const readerSource = "e2e/internal/record/testdata/read.go"

type recording struct {
	format int
	commit string // empty: this tree
}

func main() {
	var r recording
	flag.IntVar(&r.format, "format", 0, "the stored format's `number` in docs/internals/architecture.md, 2 or later")
	flag.StringVar(&r.commit, "release", "", "record with the program of this `commit` (default: this tree)")
	flag.Parse()
	os.Exit(lab.Tool{Name: "record", Bin: r.agent(), Before: r.build, Run: r.run}.Main())
}

func (r recording) agent() string {
	if r.commit == "" {
		return "" // the tool builds it
	}
	return "bin/earshot-" + r.commit
}

func (r recording) name() string {
	if r.commit == "" {
		return fmt.Sprint("format-", r.format)
	}
	return fmt.Sprint("release-", r.commit, "-format-", r.format)
}

func (r recording) output() string { return filepath.Join("raftstore", "testdata", r.name()) }

func (r recording) reader() string { return "read-" + r.name() }

// build builds the reader, and the agent of a release, from the same source.
func (r recording) build() error {
	if r.format < 2 || flag.NArg() > 0 {
		return errors.New("say which format to record, such as -format 3")
	}
	if _, err := os.Stat(r.output()); err == nil {
		return fmt.Errorf("%s exists: remove it first, unless it is released", r.output())
	}
	source, err := filepath.Abs(readerSource)
	if err != nil {
		return err
	}
	buildReader := func(output string) *exec.Cmd { return exec.Command("go", "build", "-o", output, source) }
	if r.commit == "" {
		return execute(buildReader(filepath.Join("bin", r.reader())))
	}
	if _, err := release.Build(r.commit); err != nil {
		return err
	}
	_, err = release.Derive(r.commit, r.reader(), buildReader)
	return err
}

func (r recording) run(ctx context.Context, bin string) (err error) {
	l, err := lab.New(lab.Options{Nodes: 3, Bin: bin, Lease: time.Second, Mature: "1s", Services: services()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	for _, step := range scenario() {
		if step.format > r.format {
			continue
		}
		fmt.Println(step.name)
		if err := step.run(cluster{ctx, l}); err != nil {
			return fmt.Errorf("%s: %w%s", step.name, err, l.LogTails(15))
		}
	}
	if err := l.KillAll(); err != nil {
		return err
	}
	return r.save(l.Node("n2").Path("data"), l.Key)
}

// save packs the directory before the reader opens it, so the archive has only what the agent wrote.
func (r recording) save(data, keyFile string) error {
	if err := os.Mkdir(r.output(), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(r.output(), "key_file.txt"), []byte(strings.TrimSpace(keyFile)+"\n"), 0o644); err != nil {
		return err
	}
	archive := filepath.Join(r.output(), "n2.tar.gz")
	if err := execute(exec.Command("tar", "-czf", archive, "--sort=name", "-C", data, ".")); err != nil {
		return err
	}
	fmt.Println("wrote", r.output())
	return execute(exec.Command(filepath.Join("bin", r.reader()), data, r.output()))
}

func execute(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
