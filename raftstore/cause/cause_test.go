package cause

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the table into the manual")

// The sentences are those that releases send and store. Never change one.
func TestReleasedSentencesKeepTheirCauses(t *testing.T) {
	golden, err := os.ReadFile("testdata/released.txt")
	require.NoError(t, err)
	seen := map[Cause]bool{}
	for line := range strings.Lines(string(golden)) {
		code, sentence, _ := strings.Cut(strings.TrimSpace(line), " ")
		// A restarted agent repeats any stored sentence as if its check had found it.
		for _, checked := range []bool{code == "check", code != "link"} {
			got := Of(sentence, checked)
			seen[got] = true
			assert.Equal(t, code, got.Row().Code, "%q", sentence)
		}
	}
	assert.Len(t, seen, int(None), "one sentence for each cause")
	assert.Equal(t, None, Of("", true))
}

func TestAHoldDownGrowsUpToItsLimit(t *testing.T) {
	for relapses, want := range map[int]time.Duration{0: 30 * time.Second, 1: 2 * time.Minute, 3: 15 * time.Minute, 1000: 15 * time.Minute} {
		assert.Equal(t, want, Handshakes.Row().HoldDown.After(relapses), "%d relapses", relapses)
	}
}

func TestTheManualHasTheTable(t *testing.T) {
	const file, mark = "../../docs/warnings.md", "<!-- Generated: go test ./raftstore/cause -update -->\n\n"
	page, err := os.ReadFile(file)
	require.NoError(t, err)
	want := "| cause | meaning | a fault | open flows | when it ends |\n| --- | --- | --- | --- | --- |"
	for c := range None {
		r := c.Row()
		wait := map[bool]string{true: "probation", false: "back at once"}[r.Probation]
		if l := r.HoldDown; l.First > 0 {
			wait = fmt.Sprintf("hold-down of %.0f s, × %d at each relapse, up to %.0f s; %s", l.First.Seconds(), l.Factor, l.Longest.Seconds(), wait)
		}
		want += fmt.Sprintf("\n| `%s` | %s | %s | %s | %s |", r.Code, r.Meaning, map[bool]string{true: "yes", false: "no"}[r.Fault], r.Flows, wait)
	}
	before, rest, _ := strings.Cut(string(page), mark)
	got, after, _ := strings.Cut(rest, "\n\n")
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(before+mark+want+"\n\n"+after), 0o644))
	} else if got != want {
		t.Errorf("%s differs from the table: go test ./raftstore/cause -update", file)
	}
}
