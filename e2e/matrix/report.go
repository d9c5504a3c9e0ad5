package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// groupsOnScreen is how many groups the report has in all. The list has every cell.
const groupsOnScreen = 32

// A report has the verdicts of a run.
type report struct {
	today, release *build
	cells          []cell
}

// newReport leaves out the cells that today's build has not played.
func newReport(today, release *build, cells []cell) report {
	r := report{today: today, release: release, cells: cells}
	r.cells = r.where(today.hasPlayed)
	return r
}

func (r report) builds() []*build { return []*build{r.today, r.release} }

func (r report) where(fits func(cell) bool) []cell {
	return slices.DeleteFunc(slices.Clone(r.cells), func(c cell) bool { return !fits(c) })
}

func (r report) compare(c cell) comparison {
	return comparison{r.today.outcomesOf(c), r.release.outcomesOf(c)}
}

func (r report) isRegression(c cell) bool { return r.compare(c).isClearlyWorse() }

func (r report) regressions() []cell { return r.where(r.isRegression) }

// write fits one screen.
func (r report) write(screen io.Writer) error {
	w := tabwriter.NewWriter(screen, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "\tcells\thold\texcused\tfail\ttoday is worse\tbetter\tunsteady\n")
	for _, b := range r.builds() {
		played := r.where(b.hasPlayed)
		held := r.where(func(c cell) bool { return b.hasPlayed(c) && b.outcomesOf(c).holds() })
		failed := r.where(func(c cell) bool { return b.hasPlayed(c) && b.outcomesOf(c).fails() })
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d", b.name, len(played), len(held), len(played)-len(held)-len(failed), len(failed))
		if b != r.today {
			worse := r.regressions()
			better := r.where(func(c cell) bool { return r.compare(c).isClearlyBetter() })
			unsteady := r.where(func(c cell) bool { return r.compare(c).isUnsteady() })
			fmt.Fprintf(w, "\t%d\t%d\t%d", len(worse), len(better), len(unsteady))
		} else {
			fmt.Fprint(w, "\t\t\t")
		}
		fmt.Fprintln(w)
	}
	regressions := r.regressions()
	others := r.where(func(c cell) bool { return r.today.outcomesOf(c).fails() && !slices.Contains(regressions, c) })
	first, second := r.rows(regressions), r.rows(others)
	room := max(groupsOnScreen/2, groupsOnScreen-len(second))
	writeRows(w, "regressions", first, room)
	writeRows(w, "other failures", second, groupsOnScreen-min(room, len(first)))
	return w.Flush()
}

// A row is a group with one symptom.
type row struct {
	symptom string
	group
}

// rows has the largest groups first.
func (r report) rows(cells []cell) (rows []row) {
	bySymptom := map[string][]cell{}
	for _, c := range cells {
		bySymptom[r.symptomOf(c)] = append(bySymptom[r.symptomOf(c)], c)
	}
	for symptom, failing := range bySymptom {
		for _, g := range groupsOf(failing, r.cells) {
			rows = append(rows, row{symptom, g})
		}
	}
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(len(b.cells), len(a.cells)), cmp.Compare(a.symptom, b.symptom), slices.Compare(a.shared, b.shared))
	})
	return rows
}

// symptomOf is what makes a cell a regression, or else its gravest symptom.
func (r report) symptomOf(c cell) string {
	if !r.isRegression(c) {
		return gravestUnexcused(r.today.outcomesOf(c).verdict().findings).String()
	}
	gravest := r.compare(c).newSymptom()
	if gravest == holds {
		return "much longer outage"
	}
	return gravest.String()
}

func writeRows(w io.Writer, title string, rows []row, room int) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\tcells\twith\tsuch as\n", title)
	for _, r := range rows[:min(room, len(rows))] {
		fmt.Fprintf(w, "%s\t%d of %d\t%s\t%s\n", r.symptom, len(r.cells), r.of, strings.Join(r.shared, " "), r.cells[0].id())
	}
	if len(rows) > room {
		rest := 0
		for _, r := range rows[room:] {
			rest += len(r.cells)
		}
		fmt.Fprintf(w, "%d smaller groups\t%d\t\t\n", len(rows)-room, rest)
	}
}

// writeList has each cell that does not hold with some build, and the findings of each build.
func (r report) writeList(w io.Writer) {
	for _, c := range r.cells {
		worse := r.isRegression(c)
		builds := slices.DeleteFunc(r.builds(), func(b *build) bool { return !b.hasPlayed(c) })
		if !worse && !slices.ContainsFunc(builds, func(b *build) bool { return !b.outcomesOf(c).holds() }) {
			continue
		}
		fmt.Fprintf(w, "%s %s\n", c.id(), c)
		if worse {
			fmt.Fprintf(w, "  WORSE than %s\n", r.release.name)
		}
		for _, b := range builds {
			played := b.outcomesOf(c)
			fmt.Fprintf(w, "  %s: outage %v; plays: %d\n", b.name, played.outage(), len(played))
			if b != r.today && r.compare(c).isUnsteady() {
				fmt.Fprintln(w, "    UNSTEADY: the plays of one build differ among themselves")
			}
			for _, f := range played.verdict().findings {
				fmt.Fprintf(w, "    %s\n", f)
			}
		}
	}
}

func (f finding) String() string {
	text := fmt.Sprintf("%s, in step %s: %s", f.symptom, f.step, strings.Join(strings.Fields(f.text), " "))
	if f.excuse != nil {
		text += fmt.Sprintf(" (excused by %s: %s)", f.excuse.rule, f.excuse.limit)
	}
	return text
}
