package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
)

func TestOnlyTheJournalGetsPriorities(t *testing.T) {
	for _, c := range []struct {
		format  string
		journal bool
		want    string
	}{
		{format: "text", journal: true,
			want: `<7>level=DEBUG msg=a\n<6>level=INFO msg=b time=soon\n<4>level=WARN msg="c\\nd"\n<3>level=ERROR msg=e\n<3>earshot: f\n<3>g\n<3>hint: h\n`},
		{format: "json", journal: true,
			want: `<7>{"time":"[^"]+","level":"DEBUG","msg":"a"}\n<6>{"time".*\n<4>{"time".*\n<3>{"time".*\n<3>earshot: f\n<3>g\n<3>hint: h\n`},
		{format: "text", want: `(time=\S+ level=.*\n){4}earshot: f\ng\nhint: h\n`},
	} {
		file, err := os.Create(t.TempDir() + "/log")
		require.NoError(t, err)
		defer file.Close()
		var info syscall.Stat_t
		require.NoError(t, syscall.Fstat(int(file.Fd()), &info))
		if !c.journal {
			info.Ino++ // the variable is inherited, and the output redirected
		}
		t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", info.Dev, info.Ino))
		a := &app{stderr: file}
		log, err := a.openLog(c.format, "debug")
		require.NoError(t, err)
		log.Debug("a")
		log.Info("b", "time", "soon")
		log.Warn("c\nd")
		log.Error("e")
		report(a.stderr, hint.Add(errors.New("f\ng"), "h"))
		if got, err := os.ReadFile(file.Name()); err != nil || !regexp.MustCompile("^"+c.want+"$").Match(got) {
			t.Errorf("%s, journal %v (%v):\n%s", c.format, c.journal, err, got)
		}
	}
}
