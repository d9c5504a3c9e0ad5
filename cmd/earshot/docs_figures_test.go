//go:build !race

package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/internal/devtools/guide"
)

const figuresPage = "../../docs/figures.md"

// quantity is a number, with its unit if that is milliseconds.
var quantity = regexp.MustCompile(`(\d+(?:\.\d+)?)( ms\b)?`)

// quantities returns the numbers of a text. Times are in seconds.
func quantities(t *testing.T, text string) (all []float64) {
	t.Helper()
	for _, m := range quantity.FindAllStringSubmatch(text, -1) {
		value, err := strconv.ParseFloat(m[1], 64)
		require.NoError(t, err)
		if m[2] != "" {
			value /= 1000
		}
		all = append(all, value)
	}
	require.NotEmpty(t, all, "%q has no number", text)
	return all
}

// A resultTable has the cells of each row. The first row names the columns.
type resultTable [][]string

// resultsIn reads the only table of a section.
func resultsIn(t *testing.T, section string) (rows resultTable) {
	t.Helper()
	for line := range strings.Lines(guide.Read(t, section)) {
		if !strings.HasPrefix(line, "|") || strings.HasPrefix(line, "| ---") {
			continue
		}
		cells := strings.Split(line, "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells[1:len(cells)-1])
	}
	require.GreaterOrEqual(t, len(rows), 2, "%s has no table", section)
	return rows
}

// at returns the numbers in a cell. The name of the row may be bold.
func (r resultTable) at(t *testing.T, row, column string) []float64 {
	t.Helper()
	name := strings.Trim(row, "*")
	i := slices.IndexFunc(r, func(cells []string) bool { return strings.Trim(cells[0], "*") == name })
	k := slices.Index(r[0], column)
	if i < 0 || k < 0 {
		t.Fatalf("no table has the row %q and the column %q", row, column)
	}
	return quantities(t, r[i][k])
}

// resultAfter returns the numbers between some words of a section and the end of their sentence.
func resultAfter(t *testing.T, section, words string) []float64 {
	t.Helper()
	text := strings.Join(strings.Fields(guide.Read(t, section)), " ")
	_, rest, found := strings.Cut(text, words)
	require.True(t, found, "%s does not say %q", section, words)
	rest, _, _ = strings.Cut(rest, ". ")
	return quantities(t, rest)
}

// A quotation is a passage of the README, as a format with a verb such as %.1f for each of its figures.
type quotation struct {
	format  string
	figures []any
}

// pattern matches the passage with any figures.
func (q quotation) pattern() *regexp.Regexp {
	parts := regexp.MustCompile(`%\.\df`).Split(q.format, -1)
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(strings.ReplaceAll(part, "%%", "%"))
	}
	return regexp.MustCompile(strings.Join(parts, `[0-9.]+`))
}

func quotations(t *testing.T) []quotation {
	t.Helper()
	quote := func(format string, figures ...any) quotation { return quotation{format, figures} }
	duel, capacity := resultsIn(t, figuresPage+"#Comparison"), resultsIn(t, figuresPage+"#Capacity")
	failover, idle := resultsIn(t, figuresPage+"#Failover"), resultsIn(t, figuresPage+"#At rest")
	broken := func(row, site string) float64 { return duel.at(t, row, site)[0] }
	unserved := func(row, site string) float64 { return duel.at(t, row, site)[1] }
	median := func(row string) float64 { return failover.at(t, row, "median")[0] }
	cpu := func(row string) float64 { return idle.at(t, row, "CPU of the leader or master")[0] }
	memory := func(row string) float64 { return idle.at(t, row, "memory (RSS)")[0] }
	pair := resultsIn(t, figuresPage+"#Two nodes")
	ofPair := func(row string) []any {
		return []any{pair.at(t, row, "keepalived, adverts of 100 ms")[0], pair.at(t, row, "`lease: 150ms`")[0], pair.at(t, row, "default lease")[0]}
	}
	slowDisks := resultAfter(t, figuresPage+"#Failover", "the leader's failover takes")[0]
	resets := resultAfter(t, figuresPage+"#Comparison", "idle and busy connections after")
	const pause, power, killed = "pause of one, 5 s", "one loses power", "all agents killed, 30 s"
	return []quotation{
		quote("| eight nodes at 90 %% load do the work of | %.1f servers | %.1f servers |",
			capacity.at(t, "keepalived", "8")[0], capacity.at(t, "Earshot", "8")[0]),
		quote("| median failover | %.1f s, or %.2f s with fast adverts | %.2f s, or %.1f s on slow disks |",
			median("keepalived's master, with its default adverts of 1 s"), median("keepalived's master, with adverts of 100 ms"),
			max(median("a node"), median("the leader")), slowDisks),
		quote("| the same with one active node | as above | %.1f s, or %.2f s with `grace: 0s` |",
			median("the active node of `active: one`, without a hook"), median("the same with `grace: 0s`")),
		quote("of two nodes dies | %.2f s with fast adverts | %.2f s with `lease: 150ms`; %.2f s by default |", ofPair("failover of the leader or master")...),
		quote("in 25 stalls of 100 ms | %.0f | %.0f; %.0f by default |", ofPair("false alarms in 25 stalls of 100 ms")...),
		quote("pauses for 5 s | %.0f of 48 | %.0f of 48 |", broken(pause, "keepalived"), broken(pause, "3 nodes")),
		quote("loses power | %.0f of 48 | %.0f of 48", broken(power, "keepalived"), broken(power, "3 nodes")),
		quote("stay off for 30 s | %.0f s | %.0f s |", unserved(killed, "keepalived"), unserved(killed, "3 nodes")),
		quote("| idle CPU of the master or leader | %.2f %%, or %.1f %% with a check script | %.1f %% |",
			cpu("keepalived"), cpu("keepalived with a check script"), cpu("Earshot, three nodes")),
		quote("| memory | %.0f MiB | %.0f MiB |", memory("keepalived"), memory("Earshot, three nodes")),
		quote("connections are reset after about %.1f s", (slices.Min(resets)+slices.Max(resets))/2),
	}
}

// followsFigures compares a file with what the page of figures makes of it. With -update, it writes the file.
func followsFigures(t *testing.T, file, want string) {
	t.Helper()
	if *cmdtest.Updating {
		require.NoError(t, os.WriteFile(file, []byte(want), 0o644))
	}
	got := guide.Read(t, file)
	if got == want {
		return
	}
	t.Errorf("%s disagrees with docs/figures.md: go test ./cmd/earshot -run Figures -update", file)
	for line := range strings.Lines(want) {
		if !strings.Contains(got, line) {
			t.Logf("it lacks %s", line)
		}
	}
}

func TestTheReadmeQuotesTheFigures(t *testing.T) {
	const file = "../../README.md"
	want, comparison := guide.Read(t, file), guide.Read(t, file+"#Beside keepalived")
	for _, q := range quotations(t) {
		passage := q.pattern()
		assert.True(t, passage.MatchString(want), "the README lacks %q", q.format)
		want = passage.ReplaceAllLiteralString(want, fmt.Sprintf(q.format, q.figures...))
		comparison = passage.ReplaceAllLiteralString(comparison, "")
	}
	for line := range strings.Lines(comparison) {
		if quantity.MatchString(line) {
			t.Errorf("the README's comparison has a figure without a source in quotations: %s", line)
		}
	}
	followsFigures(t, file, want)
}

func TestTheFiguresMarkTheRowsThatEarshotLoses(t *testing.T) {
	for _, section := range []string{figuresPage + "#Comparison", "../../docs/internals/benchmarks.md#More disturbances"} {
		duel := resultsIn(t, section)
		for _, cells := range duel[1:] {
			row, loses := cells[0], false
			for _, site := range []string{"2 nodes", "3 nodes"} {
				if cells[slices.Index(duel[0], site)] != "-" {
					loses = loses || duel.at(t, row, site)[1] > duel.at(t, row, "keepalived")[1]
				}
			}
			if loses != strings.HasPrefix(row, "**") {
				t.Errorf("%s: %q must be bold if Earshot leaves clients unserved for longer than keepalived, and only then", section, row)
			}
		}
	}
}
