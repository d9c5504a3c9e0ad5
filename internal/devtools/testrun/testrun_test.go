package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// sample is a module with a package for each way in which tests end.
func sample(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for path, text := range map[string]string{
		"go.mod": "module sample\n\ngo 1.27\n",
		"mixed/a_test.go": `package mixed
import "testing"
func TestPasses(t *testing.T) { t.Log("noise of a good test") }
func TestFails(t *testing.T) { t.Error("wrong answer\nits second line") }
func TestSkips(t *testing.T) { t.Run("sub", func(t *testing.T) { t.Log("before"); t.Skip("no tool: install it") }) }`,
		"dies/a_test.go": `package dies
import ("os"; "testing")
func TestDies(t *testing.T) { t.Log("last words"); os.Exit(3) }`,
		"broken/a_test.go": "package broken\nvar _ = missingName",
		"rootless/a_test.go": `package rootless
import "testing"
func TestMain(*testing.M) { println("` + testenv.SkipPrefix + `needs root") }`,
	} {
		path = filepath.Join(dir, path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	return dir
}

func TestTheSummaryHasEveryOutcome(t *testing.T) {
	log := filepath.Join(t.TempDir(), "logs", "run.json")
	var live, later bytes.Buffer
	run, report := newResults(&live), newResults(&later)
	steps := []string{"echo lint complains >&2; false", "cd " + sample(t) + " && go test -json -vet=off ./...", "echo replay: this way"}
	require.NoError(t, run.runSteps(log, steps))
	require.NoError(t, report.readLogs([]string{log}))
	if ok, reportOK := run.summarize(), report.summarize(); ok || reportOK {
		t.Errorf("green: the run %v, its report %v", ok, reportOK)
	}
	for _, out := range []string{live.String(), later.String()} {
		for _, want := range []string{
			"SKIPPED (1): no tool: install it\n    sample/mixed TestSkips/sub\n",
			"SKIPPED (1): needs root\n    sample/rootless\n",
			"FAILED: sample/mixed TestFails\n    a_test.go:4: wrong answer\n", "its second line",
			"FAILED: sample/dies TestDies\n    a_test.go:3: last words\n",
			"FAILED: sample/broken\n", "undefined: missingName",
			"    lint complains\n    exit status 1\n", "\nreplay: this way\n\n2 passed",
		} {
			testenv.Contains(t, out, want)
		}
		if !strings.HasSuffix(out, "\n2 passed, 4 failed, 2 skipped\n") || strings.Contains(out, "noise") {
			t.Errorf("wrong last line, or output of a test that passed:\n%s", out)
		}
	}
}

func TestSkipsAloneAreGreen(t *testing.T) {
	r := newResults(new(bytes.Buffer))
	r.addLine([]byte(`{"Action":"skip","Package":"p","Test":"TestA"}`))
	assert.True(t, r.summarize(), "the run is red")
}

// Each of the two steps waits for the other one, and the first has more output than a pipe holds.
func TestAStepRunsBesideTheNext(t *testing.T) {
	t.Chdir(t.TempDir())
	var out bytes.Buffer
	r := newResults(&out)
	first := "seq 100000; touch a; until test -e b; do sleep 0.01; done; false &"
	require.NoError(t, r.runSteps("log", []string{first, "until test -e a; do sleep 0.01; done; touch b"}))
	if len(r.failed) != 1 || !strings.HasSuffix(r.failed[0].output, "100000\nexit status 1\n") {
		t.Errorf("%d steps failed, or the output of the first is lost", len(r.failed))
	}
}

func TestTheReportOfATestThatPassesIsShown(t *testing.T) {
	var out bytes.Buffer
	newResults(&out).addLine([]byte(`{"Action":"output","Package":"p","Test":"TestA","Output":":: 7 flows judged\n"}`))
	if out.String() != ":: 7 flows judged\n" {
		t.Errorf("shown: %q", &out)
	}
}
