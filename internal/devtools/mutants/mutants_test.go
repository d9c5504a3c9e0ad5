package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// A function that is renamed, or a listed condition that changes, must not drop out of make mutants unseen.
func TestTheListsMatchTheCode(t *testing.T) {
	w := workspace{root: "../../..", temp: t.TempDir()}
	l, err := readLists(w.root)
	require.NoError(t, err)
	_, err = w.derive(t.Context(), l)
	require.NoError(t, err)
}

const functionsFile, survivorsFile = listsDir + "/vote.txt", listsDir + "/survivors.txt"

const sampleSource = `package vote

import "time"

func Wins(yes, all int, barred bool) bool {
	return yes > all/2 && !barred
}

func End(sent time.Time, lease, limit time.Duration) time.Time {
	if lease < 0 || limit < 0 {
		return sent
	}
	return sent.Add(min(lease, limit) - time.Second)
}
`

// sample returns a job for a small module, whose lists name the function Wins. Nothing may be left in TMPDIR.
func sample(t *testing.T, changedFiles map[string]string) (job, *strings.Builder) {
	switches, err := os.ReadFile("switches/switches.go")
	require.NoError(t, err)
	usual := map[string]string{
		"go.mod":       "module earshot\ngo 1.27",
		"vote/vote.go": sampleSource,
		functionsFile:  "vote\n\tWins\n\nwide",
		survivorsFile:  "",

		"internal/devtools/mutants/switches/switches.go": string(switches),
	}
	w := workspace{root: t.TempDir(), temp: t.TempDir()}
	for _, files := range []map[string]string{usual, changedFiles} {
		for path, text := range files {
			require.NoError(t, os.MkdirAll(filepath.Join(w.root, filepath.Dir(path)), 0o755))
			require.NoError(t, w.write(path, []byte(text)))
		}
	}
	t.Setenv("TMPDIR", w.temp)
	t.Cleanup(func() {
		left, _ := os.ReadDir(w.temp)
		source, _ := os.ReadFile(filepath.Join(w.root, "vote/vote.go"))
		assert.Empty(t, left, "files that the run has left")
		assert.Equal(t, sampleSource, string(source))
	})
	out := &strings.Builder{}
	return job{checkout: w.root, goTest: []string{"test"}, verbose: true, out: out}, out
}

func sampleTest(name, body string) string {
	return `package vote_test; import ("testing"; . "earshot/vote"); func ` + name + `(t *testing.T) {` + body + `}`
}

func TestSurvivorsAreNamed(t *testing.T) {
	j, out := sample(t, map[string]string{
		functionsFile:       "vote\n\tWins End\n\nwide",
		survivorsFile:       "vote.End: lease < 0 => false\n\tNone is negative.",
		"vote/vote_test.go": sampleTest("TestOwn", `if !Wins(3, 5, false) { t.Fail() }; Wins(3, 5, true)`),
		"wide/wide_test.go": sampleTest("TestWide", `if Wins(2, 5, false) { t.Fail() }`),
	})
	err := j.run(t.Context())
	const want = `
vote/vote.go:6: noticed by TestWide: vote.Wins: yes > all/2 => yes >= all/2
vote/vote.go:6: noticed by TestOwn: vote.Wins: all/2 => one more
vote/vote.go:6: noticed by TestWide: vote.Wins: all/2 => one less
vote/vote.go:6: noticed by TestWide: vote.Wins: yes > all/2 => true
vote/vote.go:6: SURVIVES: vote.Wins: !barred => true
vote/vote.go:6: noticed by TestOwn: vote.Wins: yes > all/2 && !barred => false
vote/vote.go:10: listed: vote.End: lease < 0 => false
	None is negative.
vote/vote.go:10: SURVIVES: vote.End: limit < 0 => false
vote/vote.go:10: SURVIVES: vote.End: lease < 0 || limit < 0 => true
vote/vote.go:11: SURVIVES: vote.End: sent => time.Now()
vote/vote.go:13: SURVIVES: vote.End: sent.Add(min(lease, limit) - time.Second) => sent
vote/vote.go:13: SURVIVES: vote.End: sent => time.Now() #2
vote/vote.go:13: SURVIVES: vote.End: min(lease, limit) - time.Second => min(lease, limit)
vote/vote.go:13: SURVIVES: vote.End: min(lease, limit) => lease
vote/vote.go:13: SURVIVES: vote.End: min(lease, limit) => limit
15 mutants: 5 noticed, 1 survive for a stated reason, 9 survive without one
`
	if err == nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("error %v, and the output\n%s\nwant an error, and%s", err, out, want)
	}
}

const connectingSource = `package vote

import ("fmt"; "log/slog"; "sync"; "time")

type Disk interface{ Save(armed, synced bool) error }

type Node struct { Disk; mu sync.Mutex; Saves int; Until time.Time }

func (n *Node) Arm(armed bool, asked time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.Save(armed, true); err != nil {
		slog.Warn(fmt.Sprint(armed, n.Saves > 1))
	}
	n.tell(armed)
	n.count()
	n.Until = asked.Add(time.Hour)
}

func (n *Node) count() { n.Saves++ }

func (n *Node) tell(armed bool) {
	if armed { n.count() }
}
`

// The fake ignores an argument, and the test never looks at the count.
const connectingTest = `package vote; import ("testing"; "time")
type disk struct{ armed bool }
func (d *disk) Save(armed, _ bool) error { d.armed = armed; return nil }
func TestArm(t *testing.T) {
	d := &disk{}
	n := Node{Disk: d}
	n.Arm(true, time.Time{})
	if !d.armed || n.Until.Hour() != 1 || n.Until.Year() != 1 { t.Fail() }
}`

func TestAWholeFileLosesCallsAssignmentsAndArguments(t *testing.T) {
	j, out := sample(t, map[string]string{
		functionsFile:       "vote\n\tnode.go -Node.tell",
		"vote/node.go":      connectingSource,
		"vote/node_test.go": connectingTest,
	})
	err := j.run(t.Context())
	const want = `
vote/node.go:12: SURVIVES: vote.Node.Arm: armed for n.Save => true
vote/node.go:12: noticed by TestArm: vote.Node.Arm: armed for n.Save => false
vote/node.go:12: SURVIVES: vote.Node.Arm: true for n.Save => false
vote/node.go:12: noticed by TestArm: vote.Node.Arm: n.Save(armed, true) => deleted
vote/node.go:16: SURVIVES: vote.Node.Arm: n.count() => deleted
vote/node.go:17: noticed by TestArm: vote.Node.Arm: asked.Add(time.Hour) => asked
vote/node.go:17: noticed by TestArm: vote.Node.Arm: asked => time.Now()
vote/node.go:17: noticed by TestArm: vote.Node.Arm: n.Until = asked.Add(time.Hour) => deleted
vote/node.go:20: SURVIVES: vote.Node.count: n.Saves++ => deleted
9 mutants: 5 noticed, 0 survive for a stated reason, 4 survive without one
`
	if err == nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("error %v, and the output\n%s\nwant an error, and%s", err, out, want)
	}
}

func TestRetryTriesOnlyWhatAReportNames(t *testing.T) {
	j, out := sample(t, map[string]string{
		"vote/vote_test.go": sampleTest("TestOwn", `if Wins(3, 5, true) { t.Fail() }`),
		"report":            "vote/vote.go:6: SURVIVES: vote.Wins: !barred => true\n",
	})
	j.retry = filepath.Join(j.checkout, "report")
	require.NoError(t, j.run(t.Context()))
	assert.Contains(t, out.String(), "1 mutants: 1 noticed")
}

func TestReportRejectsAReasonForAKilledMutant(t *testing.T) {
	j := job{out: t.Output()}
	require.NoError(t, j.report([]*mutant{{killer: "TestOwn"}, {reason: "It cannot matter."}}))
	assert.Error(t, j.report([]*mutant{{killer: "TestOwn", reason: "It cannot matter."}}), "a test disproves the reason")
}

func TestBadInputGivesNoResult(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"nothing to change in Loses":          {functionsFile: "vote\n\tWins Loses"},
		"nothing to change in gone.go, -Gone": {functionsFile: "vote\n\t* gone.go -Gone"},
		"lists no function of":                {functionsFile: "other\n\tWins"},
		"no mutant matches":                   {survivorsFile: "vote.Wins: !banned => true\n\tNobody is."},
		"an indented reason":                  {survivorsFile: "vote.Wins: !barred => true"},
		"build the tests of vote":             {"vote/vote_test.go": sampleTest("TestOwn", `Wins()`)},
		"fails without a mutant":              {"vote/vote_test.go": sampleTest("TestOwn", `t.Error(Wins(1, 1, true))`)},
	} {
		t.Run(want, func(t *testing.T) {
			j, out := sample(t, files)
			j.packages = []string{"./vote/"}
			err := j.run(t.Context())
			if err == nil || !strings.Contains(err.Error(), want) || out.Len() > 0 {
				t.Errorf("error %v, and the output %q", err, out)
			}
		})
	}
}

func TestWaysToNameAPackage(t *testing.T) {
	targets := []target{{dir: "vote"}, {dir: "other"}}
	for _, arg := range []string{"./vote/", module + "vote", "/src/vote", "/src/vote/..."} {
		selected, err := selectPackages("/src", targets, []string{arg})
		if err != nil || !selected["vote"] || selected["other"] {
			t.Errorf("%s selects %v: %v", arg, selected, err)
		}
	}
	_, err := selectPackages("/src", targets, []string{"/elsewhere/vote"})
	assert.ErrorContains(t, err, "outside of this checkout", "a package of another checkout")
}

func TestAnInterruptedRunLeavesNothing(t *testing.T) {
	j, out := sample(t, map[string]string{
		"vote/vote_test.go": sampleTest("TestHangs", `if !Wins(3, 5, false) { t.TempDir(); for {} }`),
	})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ended := make(chan error, 1)
	go func() { ended <- j.run(ctx) }()
	testenv.Eventually(t, "a test that hangs", func() bool {
		found, _ := filepath.Glob(filepath.Join(os.TempDir(), "*", "TestHangs*"))
		return len(found) > 0
	})
	interrupt()
	err := <-ended
	if err == nil || out.Len() > 0 {
		t.Errorf("error %v, and the output %q", err, out)
	}
}
