package config

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A change is reported once, when it is complete, however the file is written. Writing the
// same content again is no change.
func TestWatchConfig(t *testing.T) {
	write := func(file, text string) {
		t.Helper()
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	}
	rename := func(from, to string) {
		t.Helper()
		require.NoError(t, os.Rename(from, to))
	}
	link := func(to, file string) {
		t.Helper()
		require.NoError(t, os.Symlink(to, file))
	}
	dir := t.TempDir()
	for _, d := range []string{"v1", "v2"} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, d), 0o700))
		write(filepath.Join(dir, d, "earshot.yaml"), d)
	}
	link("v1", filepath.Join(dir, "now"))
	file := filepath.Join(dir, "earshot.yaml")
	link(filepath.Join("now", "earshot.yaml"), file)

	told := make(chan string, 100)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- Watch(ctx, file, slog.New(slog.DiscardHandler), func() {
			data, _ := os.ReadFile(file)
			told <- string(data)
		})
	}()
	const begins = "begins" // the texts until it watches; some may be told late
	var want func(text string)
	want = func(text string) {
		t.Helper()
		select {
		case got := <-told:
			if strings.HasPrefix(got, begins) {
				want(text)
			} else if got != text {
				t.Fatalf("told of %q, want %q", got, text)
			}
		case err := <-ended:
			t.Fatal(err)
		case <-time.After(30 * time.Second):
			t.Fatalf("%q is not told", text)
		}
	}
	// It may not watch yet: write until it reports a change.
	tries := 0
	for begun := false; !begun; {
		tries++
		write(file, begins+strings.Repeat(" again", tries))
		select {
		case <-told:
			begun = true
		case <-time.After(2 * watchQuiet):
		}
	}
	write(file, "in place")
	want("in place")
	write(file+".new", "by an editor")
	rename(file+".new", file)
	want("by an editor")
	write(file+".other", "another file")
	write(file, "by an editor") // the same again
	write(file, "once more")
	want("once more")
	require.NoError(t, os.Remove(file))
	link(filepath.Join("now", "earshot.yaml"), file)
	want("in place") // v1, which was written through the link
	link("v2", filepath.Join(dir, "next"))
	rename(filepath.Join(dir, "next"), filepath.Join(dir, "now"))
	want("v2")
	write(filepath.Join(dir, "v2", "earshot.yaml"), "behind two links")
	want("behind two links")
	cancel()
	assert.NoError(t, <-ended)
	if len(told) > 0 {
		t.Errorf("told of %q as well", <-told)
	}
}
