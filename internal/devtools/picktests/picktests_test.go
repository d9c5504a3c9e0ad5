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
	const want = "go test earshot/a earshot/c -run=^(TestDirect|TestSubtest|TestMethod|TestValue|TestTable|TestVariable|" +
		"TestRepeats|FuzzSeeds|TestRenamed|TestOfAnotherPackage)$"
	words, err := goTest([]string{"-long", "./..."})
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
		"./helper": "only in a test file", "./broken": "expected", "./plain": "no test is picked", "./absent": "go list",
	} {
		words, err := goTest([]string{"-long", pattern})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want an error with %q", pattern, words, err, want)
		}
	}
}

// inMarkedModule has packages with marks that are right, and with marks that are not.
func inMarkedModule(t *testing.T) {
	t.Helper()
	inModule(t, map[string]string{
		"a/a_test.go": `package a
			import ("testing"; "earshot/internal/devtools/testenv")
			func TestSlow(t *testing.T) { testenv.Slow(t) }
			func TestSlowly(t *testing.T) { other.Slow(t) }
			func TestAlone(t *testing.T) { aloneTest(t) }
			func TestLong(t *testing.T) { _ = testing.Short() }
			func aloneTest(t *testing.T) { _ = testing.Short() }`,
		"b/b_test.go": `package b; func TestPlain(t *testing.T) {}`,
		"b/tagged_test.go": `//go:build machines
			package b
			import env "earshot/internal/devtools/testenv"
			func TestTagged(t *testing.T) { env.Slow(t) }`,
		"namesake/a_test.go": `package namesake; func TestSlow(t *testing.T) {}`,
		"indirect/a_test.go": `package indirect; func TestSlow(t *testing.T) { start(t) }; func start(t T) { aloneTest(t) }`,
	})
}

func TestMarksAndShardsPickTests(t *testing.T) {
	inMarkedModule(t)
	for args, want := range map[string]string{
		"-with testenv.Slow ./a ./b":            "go test earshot/a -run=^(TestSlow)$",
		"-without testenv.Slow ./a ./b":         "go test earshot/a earshot/b -skip=^(TestSlow)$",
		"-without testenv.Slow ./b":             "go test earshot/b",
		"-with testenv.Slow ./b -tags=machines": "go test earshot/b -run=^(TestTagged)$ -tags=machines",
		"-with TestLong ./a -v -run Other":      "go test earshot/a -run=^(TestLong)$ -v -run Other",
		"-long -without aloneTest ./a":          "go test earshot/a -run=^(TestLong)$ -skip=^(TestAlone)$",
		"-shard 1/2 ./a":                        "go test earshot/a -run=^(TestSlow|TestAlone)$",
		"-shard 2/2 ./a":                        "go test earshot/a -run=^(TestSlowly|TestLong)$",
		"-seed 7 ./b -short":                    "go run earshot/internal/devtools/seeded -seed 7 earshot/b -short",
	} {
		command, err := goTest(strings.Fields(args))
		require.NoError(t, err, args)
		require.Equal(t, want, strings.Join(command, " "), args)
	}
}

func TestWhatCouldLeaveATestInNoTierIsRefused(t *testing.T) {
	inMarkedModule(t)
	for args, want := range map[string]string{
		"-with TestSlo ./a":                    "no test is picked",
		"-without testenv.Slow ./a ./namesake": "TestSlow has the mark testenv.Slow in one package, and not in another",
		"-with aloneTest ./indirect":           "start is no test",
		"-without aloneTest ./indirect":        "start is no test",
		"-shard 0/2 ./a":                       "I from 1 to N",
		"-shard 3/2 ./a":                       "I from 1 to N",
	} {
		_, err := goTest(strings.Fields(args))
		require.ErrorContains(t, err, want, args)
	}
}
