package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// A group is failing cells that share some values.
type group struct {
	shared []string
	cells  []cell
	// of counts all cells with these values.
	of int
}

// mostShared keeps the description of a group short.
const mostShared = 3

// groupsOf explains some of all cells with few groups. Each next group has many of the cells that are left, and few
// that do not fail.
func groupsOf(failing, all []cell) (groups []group) {
	sizes := map[string]int{}
	for _, c := range all {
		for _, d := range descriptions(c) {
			sizes[d]++
		}
	}
	fails := map[string]int{}
	for _, c := range failing {
		for _, d := range descriptions(c) {
			fails[d]++
		}
	}
	for left := failing; len(left) > 0; {
		members := map[string][]cell{}
		for _, c := range left {
			for _, d := range descriptions(c) {
				members[d] = append(members[d], c)
			}
		}
		score := func(d string) float64 {
			purity := float64(fails[d]) / float64(sizes[d])
			return float64(len(members[d])) * purity
		}
		best := slices.MaxFunc(slices.Sorted(maps.Keys(members)), func(a, b string) int {
			return cmp.Or(cmp.Compare(score(a), score(b)), cmp.Compare(strings.Count(b, " "), strings.Count(a, " ")))
		})
		groups = append(groups, group{shared: strings.Fields(best), cells: members[best], of: sizes[best]})
		left = slices.DeleteFunc(slices.Clone(left), func(c cell) bool { return slices.Contains(members[best], c) })
	}
	return groups
}

// descriptions are all sets of up to mostShared of a cell's words.
func descriptions(c cell) []string {
	all := [][]string{nil}
	for _, word := range c.words() {
		for _, shorter := range all {
			if len(shorter) < mostShared {
				all = append(all, append(slices.Clone(shorter), word))
			}
		}
	}
	return namesOf(all[1:], func(words []string) string { return strings.Join(words, " ") })
}

// words are a cell's values, and the names of kinds that it belongs to. They describe groups, and select cells.
func (c cell) words() []string {
	words := slices.DeleteFunc(c.values(), func(v string) bool { return v == anyRole })
	if c.service().oneActive {
		words = append(words, "one-active")
	} else {
		words = append(words, "active-active")
	}
	if c.stays() {
		words = append(words, "stays")
	}
	if isCommand(c.Follows) {
		words = append(words, "command")
	}
	return words
}
