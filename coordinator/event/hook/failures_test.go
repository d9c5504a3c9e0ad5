package hook

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/event"
	"earshot/coordinator/status/warning"
)

func (f *hooksFixture) warns(text string) {
	f.Helper()
	f.eventually("the problems have "+text, func() bool {
		all := strings.Join(warning.Texts(f.Warnings()), "\n")
		return strings.Contains(all, text) && (all == "") == (text == "")
	})
}

func TestAFailedHookIsAProblemUntilItSucceedsOrIsSetAgain(t *testing.T) {
	scripts := map[event.Type]string{event.Gain: `echo secret; test -e "$1/good"`, event.Leader: "sleep 600"}
	f := newHooksFixture(t, patience, scripts)
	f.publish(gain("n1", "1"))
	f.warns("hook on_gain failed: exit status 1")
	if all := warning.Texts(f.Warnings()); strings.Contains(all[0], "secret") || strings.Contains(all[0], "sandbox") {
		t.Errorf("the problems are %q", all)
	}
	require.NoError(t, os.WriteFile(filepath.Join(f.dir, "good"), nil, 0o600))
	f.publish(gain("n1", "1"))
	f.warns("")

	f.Set(f.commands(50*time.Millisecond, scripts))
	f.publish(event.Event{Type: event.Leader})
	f.warns("hook on_leader failed: sh: timed out")
	f.Set(f.commands(patience, scripts))
	f.warns("")
}

// Whatever on_warning and on_cleared make of the warnings about themselves, the events come to an end.
func TestWarningsAboutHooksDoNotLoop(t *testing.T) {
	const runs = 10
	for outcomes := range 1 << runs { // a bit for each run
		f, queue := failures{}, []event.Event{{Type: event.Warning, Reason: "n1: disk"}, {Type: event.Cleared, Reason: "n1: disk"}}
		for run := 0; len(queue) > 0; run++ {
			require.NotEqual(t, runs, run, "the outcomes %b make a loop", outcomes)
			e, why := queue[0], ""
			if outcomes>>run&1 == 1 {
				why = strings.Repeat("x", run+1)
			}
			before := f[e.Type]
			f.note(e, why)
			queue = queue[1:]
			if after := f[e.Type]; after != before && after.Text != "" {
				queue = append(queue, event.Event{Type: event.Warning, Code: after.Code})
			}
			if f[e.Type] != before && before.Text != "" {
				queue = append(queue, event.Event{Type: event.Cleared, Code: before.Code})
			}
		}
	}
}

func TestSystemdRunGetsTheVariables(t *testing.T) {
	for command, want := range map[string]string{
		"mail ${EARSHOT_NODE}":                                  "mail ${EARSHOT_NODE}",
		"/bin/systemd-run --wait mail":                          "/bin/systemd-run --setenv=A=b --wait mail",
		"systemd-run x ${EARSHOT_NODE} $${EARSHOT_NODE} $$ $X":  "systemd-run --setenv=A=b x $${EARSHOT_NODE} $${EARSHOT_NODE} $$ $X",
		"systemd-run --scope x ${EARSHOT_NODE}":                 "systemd-run --scope x ${EARSHOT_NODE}",
		"systemd-run --expand-environment=no x ${EARSHOT_NODE}": "systemd-run --setenv=A=b --expand-environment=no x ${EARSHOT_NODE}",
	} {
		if got := passing([]string{"A=b"}, strings.Fields(command)); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s becomes %q", command, got)
		}
	}
}
