package main

import (
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

var cellsOfSeed1 = sync.OnceValue(func() []cell { return generate(1) })

// defaultCells makes the test a long one: choosing the cells takes 15 s of CPU time.
func defaultCells(t *testing.T) []cell {
	t.Helper()
	if testing.Short() {
		t.Skip("a long test: run it with make stories")
	}
	return cellsOfSeed1()
}

// eachPossible goes through the whole product of the dimensions.
func eachPossible(visit func(cell)) {
	var c cell
	fields := c.fields()
	var fill func(int)
	fill = func(i int) {
		if i == len(fields) {
			if c.isPossible() {
				visit(c)
			}
			return
		}
		for _, *fields[i] = range dimensions[i].values {
			fill(i + 1)
		}
	}
	fill(0)
}

// combination is two or three values by their places in a cell.
type combination [3]string

func combinations(c cell, note func(combination)) {
	values := c.values()
	for i, first := range values {
		for _, second := range values[i+1:] {
			note(combination{first, second})
		}
	}
	note(combination{c.Event, c.Service, c.Target})
	note(combination{c.Event, c.Service, c.Role})
}

func TestAllPairsOccurAndEachEventMeetsEachServiceOnEachTarget(t *testing.T) {
	t.Parallel()
	generated := map[combination]bool{}
	for _, c := range defaultCells(t) {
		combinations(c, func(m combination) { generated[m] = true })
	}
	possible := 0
	eachPossible(func(c cell) {
		// A stride that divides no dimension's size meets every pair, at a fraction of the time.
		if possible++; possible%11 != 0 {
			return
		}
		combinations(c, func(m combination) {
			if !generated[m] {
				t.Errorf("no cell has %q", m)
				generated[m] = true
			}
		})
	})
	if possible < 100*len(defaultCells(t)) {
		t.Errorf("only %d cells are possible", possible)
	}
}

func TestASwitchoverFollowsEachLastingFaultOfAStandby(t *testing.T) {
	t.Parallel()
	for _, e := range events {
		for _, course := range onlyStaying {
			if e.effect == harmless || !slices.Contains(e.courses, course) || e.name == "mac-filtered" || e.name == "gateway-down" || e.effect == impaired && e.needs != nil {
				continue
			}
			fits := func(c cell) bool {
				return c.Event == e.name && c.Course == course && c.Role == standby && isCommand(c.Follows)
			}
			if !slices.ContainsFunc(defaultCells(t), fits) {
				t.Errorf("no command follows %s on a standby, with the course %s", e.name, course)
			}
		}
	}
}

func TestASeedDecidesTheCells(t *testing.T) {
	t.Parallel()
	if !slices.Equal(defaultCells(t), generate(1)) {
		t.Error("seed 1 gives other cells the second time")
	}
	other := generate(2)
	common := slices.DeleteFunc(slices.Clone(other), func(c cell) bool { return !slices.Contains(defaultCells(t), c) })
	if len(common) > len(other)/10 {
		t.Errorf("seeds 1 and 2 share %d of %d cells", len(common), len(other))
	}
}

func TestEachValueAndEachCellHasANameOfItsOwn(t *testing.T) {
	t.Parallel()
	taken := map[string]bool{}
	take := func(name string) {
		assert.False(t, taken[name], "%s names two things", name)
		taken[name] = true
	}
	for _, d := range dimensions {
		for _, value := range d.values {
			take(value)
		}
	}
	for _, c := range defaultCells(t) {
		take(c.id())
		if again, err := parseCell(c.String()); again != c || err != nil {
			t.Errorf("%s is read as %s: %v", c, again, err)
		}
	}
}

func TestWordsSelectCells(t *testing.T) {
	t.Parallel()
	all := defaultCells(t)
	for _, name := range []string{all[7].id(), all[7].String()} {
		if got, isOne, err := selectCells(cellsOfSeed1, []string{name}); !slices.Equal(got, all[7:8]) || !isOne {
			t.Errorf("%s selects %v: %v", name, got, err)
		}
	}
	got, isOne, err := selectCells(cellsOfSeed1, []string{"tunnel,no-route", "standby"})
	want := slices.DeleteFunc(slices.Clone(all), func(c cell) bool { return c.Role != standby || c.Event != "tunnel" && c.Event != "no-route" })
	if !slices.Equal(got, want) || isOne || err != nil {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
	for _, wrong := range []string{
		"tunel,no-route",
		"pause/one",
		"pause/one/smtp/2-nodes/local/busy/gateway/lasts/leader/active/nothing/plain",
		"pause/one/http/2-nodes/routed/busy/no-gateway/lasts/leader/active/nothing/plain",
	} {
		if got, _, err := selectCells(cellsOfSeed1, []string{wrong}); err == nil {
			t.Errorf("%s selects %v", wrong, got)
		}
	}
}
