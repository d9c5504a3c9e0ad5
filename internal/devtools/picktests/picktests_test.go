package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// inModule makes a module of these files the working directory.
func inModule(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	files["go.mod"] = "module earshot\n"
	files["internal/devtools/testenv/repeats.go"] = "package testenv"
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
	}
}

func TestEachWayToAShortenerIsFound(t *testing.T) {
	inModule(t, map[string]string{
		"a/helpers_test.go": `package a
			import "testing"
			var rounds, other int
			var table = map[string]func(){"skip": skip}
			func TestMain(m *testing.M) { prepare(); other = 1 }
			func prepare() { if testing.Short() { rounds = 1 } }
			func skip() { if testing.Short() { skip() } }
			func (s site) watch() { skip() }
			func (s site) skip() {}`,
		"a/a_test.go": `package a
			import ("testing"; "earshot/internal/devtools/testenv")
			func TestDirect(t *testing.T) { _ = testing.Short() }
			func TestSubtest(t *testing.T) { t.Run("", func(*testing.T) { skip() }) }
			func TestMethod(t *testing.T) { newSite().watch() }
			func TestValue(t *testing.T) { each(skip) }
			func TestTable(t *testing.T) { table["skip"]() }
			func TestVariable(t *testing.T) { println(rounds) }
			func TestRepeats(t *testing.T) { testenv.Repeats[int](1, 2) }
			func FuzzSeeds(f *testing.F) { skip() }
			func TestPlain(t *testing.T) { watch := newSite(); watch.skip(); println(command.Short) }`,
		"a/outside_test.go": `package a_test
			import check "testing"
			func TestRenamed(t *check.T) { _ = check.Short() }`,
		"b/b_test.go": `package b
			import "testing"
			func TestMain(m *testing.M) { _ = testing.Short() }
			func TestPlain(t *testing.T) {}`,
		"c/c_test.go": `package c
			import "testing"
			func TestOfAnotherPackage(t *testing.T) { _ = testing.Short() }`,
	})
	const want = "earshot/a earshot/c -run=^(TestDirect|TestSubtest|TestMethod|TestValue|TestTable|TestVariable|TestRepeats|" +
		"FuzzSeeds|TestRenamed|TestOfAnotherPackage)$"
	words, err := arguments([]string{"./..."})
	if got := strings.Join(words, " "); err != nil || got != want {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

func TestWhatCouldHideALongTestIsRefused(t *testing.T) {
	inModule(t, map[string]string{
		"helper/helper.go":      `package helper; import "testing"; func Brief() bool { return testing.Short() }`,
		"broken/broken_test.go": `package broken; func TestBroken( {`,
		"plain/plain_test.go":   `package plain; import "testing"; func TestPlain(t *testing.T) {}`,
	})
	for pattern, want := range map[string]string{
		"./helper": "only in a test file", "./broken": "expected", "./plain": "no long test", "./absent": "go list",
	} {
		words, err := arguments([]string{pattern})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want an error with %q", pattern, words, err, want)
		}
	}
}
