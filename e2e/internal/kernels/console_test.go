package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	passes = "=== RUN   TestA\n--- PASS: TestA (0.10s)\nPASS\n"
	skips  = "=== RUN   TestA\n    a_test.go:9: needs Linux 5.16\n--- SKIP: TestA (0.00s)\nPASS\n"
	warns  = "[   12.345678] WARNING: CPU: 0 PID: 7 at net/netfilter/nf_tables_api.c:100 nft_set_destroy+0x10/0x20\n"
)

func TestJudge(t *testing.T) {
	selected := test{pkg: "nft", name: "TestA", skips: map[string]string{"5.10": "needs Linux 5.16"}}
	for _, tt := range []struct {
		name, kernel string
		step         step
		want         verdict
	}{
		{name: "pass", kernel: "6.1", step: step{passes, "", "0"}, want: passed},
		{name: "exit status", kernel: "6.1", step: step{passes, "", "2"}, want: failed},
		{name: "no such test", kernel: "6.1", step: step{"testing: warning: no tests to run\nPASS\n", "", "0"}, want: failed},
		{name: "only a longer name", kernel: "6.1", step: step{"--- PASS: TestAB (0.10s)\n", "", "0"}, want: failed},
		{name: "expected skip", kernel: "5.10", step: step{skips, "", "0"}, want: skipped},
		{name: "skip on another kernel", kernel: "6.1", step: step{skips, "", "0"}, want: failed},
		{name: "skip for another reason", kernel: "5.10", step: step{strings.Replace(skips, "Linux 5.16", "nft", 1), "", "0"}, want: failed},
		{name: "skipped subtest", kernel: "6.1", step: step{passes + "    --- SKIP: TestA/v6 (0.00s)\n", "", "0"}, want: failed},
		{name: "WARNING", kernel: "6.1", step: step{passes, warns, "0"}, want: failed},
		{name: "BUG", kernel: "6.1", step: step{passes, "[    1.000000] BUG: kernel NULL pointer dereference, address: 0\n", "0"}, want: failed},
		{name: "note about the CPU", kernel: "6.1", step: step{passes, "[    0.100000] RETBleed: WARNING: Spectre v2 mitigation leaves CPU vulnerable\n", "0"},
			want: passed},
	} {
		if got := judge(selected, kernel{name: tt.kernel}, tt.step); got.verdict != tt.want {
			t.Errorf("%s: got %s (%s), want %s", tt.name, got.verdict, got.reason, tt.want)
		}
	}
}

// printed is what the guest's script prints about one step.
func printed(output, kernel string) string {
	return markOutput + "\n" + output + "\n" + markKernel + "\n" + kernel + markStatus + "0\n"
}

// Whatever a guest does, each test and the kernel log are counted once.
func TestSummaryOfAGuest(t *testing.T) {
	booted, quiet, pass := "\x1bc"+markBooted+"Linux 6.1\n", printed("", ""), printed(passes, "")
	for _, tt := range []struct{ name, console, last, shows string }{
		{name: "whole", console: booted + quiet + pass + pass + quiet, last: "3 passed, 0 failed, 0 skipped", shows: "Linux 6.1"},
		{name: "no boot", console: "qemu: cannot load the kernel", last: "0 passed, 3 failed, 0 skipped", shows: "cannot load"},
		{name: "panic", console: booted + quiet + pass + "[ 9.0] Kernel panic - not syncing\n", last: "1 passed, 2 failed, 0 skipped", shows: "not syncing"},
		{name: "no last step", console: booted + quiet + pass + pass, last: "2 passed, 1 failed, 0 skipped", shows: "ended early"},
		{name: "warning at the boot", console: booted + printed("", warns) + pass + pass + quiet, last: "2 passed, 1 failed, 0 skipped",
			shows: "nft_set_destroy"},
		{name: "warning at the end", console: booted + quiet + pass + pass + printed("", warns), last: "2 passed, 1 failed, 0 skipped",
			shows: "nft_set_destroy"},
	} {
		var out strings.Builder
		r := &report{out: &out, began: time.Now()}
		c := &console{tests: []test{{name: "TestA"}, {name: "TestA"}}, report: r, progress: func() {}}
		for _, b := range []byte(strings.ReplaceAll(tt.console, "\n", "\r\n")) { // as from a serial port
			_, err := c.Write([]byte{b})
			require.NoError(t, err)
		}
		c.finish(0, nil)
		err := r.summary()
		if !strings.HasSuffix(out.String(), "\n"+tt.last+"\n") || !strings.Contains(out.String(), tt.shows) {
			t.Errorf("%s: want %q, and %q at the end:\n%s", tt.name, tt.shows, tt.last, &out)
		}
		if errors.Is(err, errFailed) == strings.Contains(tt.last, " 0 failed") {
			t.Errorf("%s: the summary returns %v", tt.name, err)
		}
	}
}

func TestPlan(t *testing.T) {
	short, err := plan(options{short: true})
	if err != nil || len(short) != 1 || short[0].name != shortKernel {
		t.Errorf("want one boot of %s in a short run, got %v, %v", shortKernel, short, err)
	}
	all, err := plan(options{})
	planned := 0
	for _, b := range all {
		planned += len(b.tests)
	}
	want := 0
	for _, selected := range tests() {
		want += len(kernels()) - len(selected.except)
		if !selected.short {
			want-- // on shortOnly
		}
	}
	if err != nil || planned != want {
		t.Errorf("want %d tests in all, got %d, %v", want, planned, err)
	}
	for _, o := range []options{{kernel: "4.19"}, {run: regexp.MustCompile("NoSuchTest")}} {
		if boots, err := plan(o); err == nil {
			t.Errorf("%+v selects %v", o, boots)
		}
	}
}

// A renamed or forgotten test shows here, without a guest.
func TestPlanAgreesWithTheSource(t *testing.T) {
	declared := map[string]string{} // the file of each test
	planned := map[string]bool{}
	for _, selected := range tests() {
		planned[selected.String()] = true
		files, _ := filepath.Glob(filepath.Join("..", "..", "..", selected.pkg, "*_test.go"))
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, m := range regexp.MustCompile(`\nfunc (Test\w+)\(t `).FindAllSubmatch(text, -1) {
				declared[selected.pkg+"."+string(m[1])] = filepath.Base(file)
			}
		}
	}
	for name := range planned {
		assert.NotEmpty(t, declared[name], "plan.go names %s, which does not exist", name)
	}
	for name, file := range declared {
		if strings.HasPrefix(name, "e2e.") && strings.HasPrefix(file, "kernels_") && !planned[name] {
			t.Errorf("%s of %s runs nowhere: add it to plan.go", name, file)
		}
	}
}
