package main

import (
	"fmt"
	"slices"
	"strings"
)

// selectCells returns the cells that have all words, and whether these name one cell. A word may list several with commas.
func selectCells(generated func() []cell, words []string) (cells []cell, isOne bool, err error) {
	if len(words) == 1 && strings.Contains(words[0], "/") {
		for name := range strings.SplitSeq(words[0], ",") {
			c, err := parseCell(name)
			if err != nil {
				return nil, false, err
			}
			cells = append(cells, c)
		}
		return cells, len(cells) == 1, nil
	}
	all := generated()
	cells = slices.Clone(all)
	for _, word := range words {
		choices := strings.Split(word, ",")
		for _, choice := range choices {
			if !slices.ContainsFunc(all, func(c cell) bool { return c.has(choice) }) {
				return nil, false, fmt.Errorf("no cell of this seed has %q: -names lists the cells", choice)
			}
		}
		cells = slices.DeleteFunc(cells, func(c cell) bool { return !slices.ContainsFunc(choices, c.has) })
	}
	if len(cells) == 0 {
		return nil, false, fmt.Errorf("no cell of this seed has all of %q", words)
	}
	return cells, slices.Equal(words, []string{cells[0].id()}), nil
}

func (c cell) has(word string) bool { return word == c.id() || slices.Contains(c.words(), word) }
