package main

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// sample has a test that prints what Go leaves to chance, and one that fails under seed 2.
const sample = `package sample
import ("context"; crypto "crypto/rand"; "fmt"; "math/rand/v2"; "os"; "sync"; "testing"; "testing/synctest"; "time")

func TestOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var order []int
		note := func(i int) { mu.Lock(); order = append(order, i); mu.Unlock() }
		ctx, cancel := context.WithCancel(context.Background())
		keys := map[string]int{}
		for i := range 20 {
			keys[fmt.Sprint(i)] = i
			context.AfterFunc(ctx, func() { note(i) })
			go func() {
				select {
				case <-time.After(time.Second): note(i)
				case <-time.After(time.Second): note(-i)
				}
			}()
		}
		cancel()
		time.Sleep(time.Minute)
		for _, i := range keys { note(i) }
		fmt.Println("order:", order, rand.Int(), crypto.Text())
	})
}

func TestSecond(t *testing.T) {
	t.Run("sub", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { if os.Getenv("SIMSEED") == "2" { t.Error("bad luck") } })
	})
}

func TestNoBubble(t *testing.T) {
	if os.Getenv("SIMSEED") == "3" || os.Getenv("GOROOT") != "" { t.Error("run again, or with a GOROOT") }
}
`

// inSample makes the sample the current module. It skips the test where Go does not take the overlay.
func inSample(t *testing.T) {
	t.Helper()
	installed, err := installedGo()
	require.NoError(t, err)
	if err := installed.useOverlay(t.TempDir()); err != nil && !strings.HasPrefix(installed.GOVERSION, "go1.27") {
		t.Skipf("the overlay has to be fitted to %s: %v", installed.GOVERSION, err)
	}
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": "module sample\n\ngo 1.27\n", "a_test.go": sample} {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
	}
}

func seeded(t *testing.T, seed uint64, seeds string, flags ...string) (string, error) {
	var out strings.Builder
	err := run(t.Context(), &out, seed, seeds, append([]string{"."}, flags...))
	return out.String(), err
}

func TestTheSeedDecides(t *testing.T) {
	inSample(t)
	orders := func(seed uint64) []string {
		out, err := seeded(t, seed, "", "-vet=off", "-v", "-run=Order", "-count=2")
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return regexp.MustCompile(`order: .*`).FindAllString(out, -1)
	}
	first, again, other := orders(7), orders(7), orders(8)
	if first[0] != first[1] || first[0] != again[0] || first[0] == other[0] {
		t.Errorf("seed 7 twice, then 8:\n%q\n%q\n%q", first, again, other)
	}
}

func TestAnotherSeedGetsNoCachedResult(t *testing.T) {
	inSample(t)
	unused := uint64(time.Now().UnixNano()) // the cache outlasts this test
	for _, seed := range []uint64{unused, unused + 1} {
		out, err := seeded(t, seed, "", "-vet=off", "-run=Order")
		require.NoError(t, err, out)
		require.NotContains(t, out, "(cached)")
	}
}

func TestAFailureSaysHowToReplayIt(t *testing.T) {
	inSample(t)
	t.Setenv("GOROOT", strings.TrimSpace(output(t, "go", "env", "GOROOT"))) // as for a downloaded toolchain
	const want = "\nreplay: go run ./internal/devtools/seeded -seed 2 sample -short -run '^(TestSecond)$'\n"
	for _, format := range []string{"-count=1", "-json"} {
		if out, err := seeded(t, 2, "", "-vet=off", "-short", "-run=Test", "-skip=None", format); !errors.Is(err, errFailed) || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s", format, err, out)
		}
	}
	out, err := seeded(t, 0, "3", "-short")
	if !errors.Is(err, errFailed) || !strings.Contains(out, "bad luck") || !strings.HasSuffix(out, want+"1 of 3 seeds failed\n") {
		t.Errorf("sweep: %v\n%s", err, out)
	}
}

func output(t *testing.T, command ...string) string {
	t.Helper()
	out, err := exec.Command(command[0], command[1:]...).Output()
	require.NoError(t, err)
	return string(out)
}

func TestAGoThatDoesNotTakeTheOverlay(t *testing.T) {
	inSample(t)
	fitting := edits
	defer func() { edits = fitting }()
	for name, e := range map[string]edit{
		"a line is gone":      {file: "runtime/proc.go", after: "\nfunc ready(", old: "gdestroy(gp)"}, // another function has it
		"it does not compile": {file: "testing/synctest/synctest.go", after: "\nfunc Wait(", old: "{", new: "{ missing();"},
	} {
		edits = append([]edit{e}, fitting...)
		if out, err := seeded(t, 2, "", "-vet=off", "-run=Second"); err != nil || strings.Count(out, "without the overlay") != 1 {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		if _, err := seeded(t, 0, "2"); err == nil || errors.Is(err, errFailed) {
			t.Errorf("%s: a sweep: %v", name, err)
		}
	}
}

func TestParseSeeds(t *testing.T) {
	for text, want := range map[string][2]uint64{"200": {1, 200}, "41-60": {41, 60}, "7-7": {7, 7}, "0": {}, "9-3": {}, "x": {}, "3-": {}} {
		if from, to, err := parseSeeds(text); [2]uint64{from, to} != want || (err != nil) != (to == 0) {
			t.Errorf("%q: %d to %d, %v", text, from, to, err)
		}
	}
}
