package config

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
)

func TestWeightFromAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "weight")
	w := Weight{file: path}
	for _, c := range []struct {
		text string
		want int // below zero: refused
		says string
	}{
		{text: "7", want: 7},
		{text: "  0\n", want: 0},
		{text: "1000\n", want: 1000},
		{text: "1001", want: -1, says: `"1001" is not a weight (0 to 1000)`},
		{text: "-1", want: -1, says: `"-1" is not a weight`},
		{text: "", want: -1, says: `"" is not a weight`},
		{text: "many", want: -1, says: `"many" is not a weight`},
		{text: strings.Repeat(" ", 100) + "7", want: -1, says: "more than 64 bytes"},
	} {
		require.NoError(t, os.WriteFile(path, []byte(c.text), 0o644))
		got, err := w.Read()
		if c.want >= 0 && (err != nil || got != c.want) {
			t.Errorf("%q: %d, %v", c.text, got, err)
		}
		if c.want < 0 && (err == nil || !strings.Contains(err.Error(), c.says) || w.Start() != -1) {
			t.Errorf("%q: %d, %v, not an error that says %s", c.text, got, err, c.says)
		}
	}
}

// A path that is no regular file gives an error at once.
func TestWeightFromWhatIsNoFile(t *testing.T) {
	dir := t.TempDir()
	pipe := filepath.Join(dir, "pipe")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	for _, path := range []string{dir, pipe, filepath.Join(dir, "none")} {
		if got, err := (Weight{file: path}).Read(); err == nil {
			t.Errorf("%s: %d", path, got)
		}
	}
}

func TestWeightByCores(t *testing.T) {
	cmdtest.ClearEnv(t)
	got, err := Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig+"weight: cores\n"))
	if err != nil || got.Weight.Start() != runtime.NumCPU() || got.Weight.Source() != nil {
		t.Errorf("%+v, %v", got.Weight, err)
	}
	got, err = Load(cmdtest.WriteConfig(t, cmdtest.SmallConfig+"weight: file:/run/weight\n"))
	if err != nil || got.Weight != (Weight{file: "/run/weight"}) || got.Weight.Source() == nil {
		t.Errorf("%+v, %v", got.Weight, err)
	}
}
