package survivor

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the golden files")

const updateHint = "if the change is intended, run `go test ./coordinator/lease/survivor -update` and read the diff of testdata"

// A goldenTest compares the transcripts of a test's scenarios with the file testdata/TestName.golden. Each scenario has
// a heading, and its events are indented.
type goldenTest struct {
	t      *testing.T
	topics []string
	stored map[string]string // the file's transcripts, by their headings
	text   string            // the file as this run would write it
}

// newGoldenTest selects the topics of the transcripts. A topic is a kind of event in the fakeAgent, or one of the queries.
func newGoldenTest(t *testing.T, topics ...string) *goldenTest {
	path := filepath.Join("testdata", t.Name()+".golden")
	file, _ := os.ReadFile(path) // a missing file has no transcripts
	g := &goldenTest{t: t, topics: topics, stored: map[string]string{}, text: "# Topics: " + strings.Join(topics, ", ") + "\n"}
	heading := ""
	for line := range strings.Lines(string(file)) {
		if strings.HasPrefix(line, "\t") {
			g.stored[heading] += line
		} else {
			heading = line
		}
	}
	t.Cleanup(func() {
		if *update {
			require.NoError(t, os.WriteFile(path, []byte(g.text), 0o644))
		} else if !t.Failed() {
			assert.Equal(t, string(file), g.text, "%s has other scenarios or topics: %s", path, updateHint)
		}
	})
	return g
}

// run runs one scenario as a subtest.
func (g *goldenTest) run(name string, actions ...action) {
	g.t.Helper()
	heading := name + ":\n"
	require.NotContains(g.t, g.text, "\n"+heading, "two scenarios have the same name")
	events := g.stored[heading] // they stay if -run leaves the scenario out
	g.t.Run(name, func(t *testing.T) {
		t.Helper()
		events = cmp.Or(runScenario(t, g.topics, actions...), "\tno events\n")
		if !*update {
			assert.Equal(t, g.stored[heading], events, updateHint)
		}
	})
	g.text += heading + events
}

func TestEachGoldenFileHasATest(t *testing.T) {
	goldenTests := regexp.MustCompile(`(?m)^func (Test\w+).*\n(?:\t.*\n|\n)*?.*newGoldenTest\(`)
	used := map[string]bool{}
	sources, _ := filepath.Glob("*_test.go") // the patterns are valid
	for _, path := range sources {
		source, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, match := range goldenTests.FindAllSubmatch(source, -1) {
			used[string(match[1])+".golden"] = true
		}
	}
	files, _ := filepath.Glob("testdata/*.golden")
	for _, path := range files {
		switch {
		case used[filepath.Base(path)]:
		case *update:
			require.NoError(t, os.Remove(path))
		default:
			assert.Fail(t, path+" has no test", updateHint)
		}
	}
}
