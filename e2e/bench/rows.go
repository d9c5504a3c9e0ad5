package main

import (
	"fmt"
	"regexp"
	"slices"
)

// rowFilter chooses rows by their names. The zero value chooses all.
type rowFilter struct{ pattern *regexp.Regexp }

func (f rowFilter) has(name string) bool { return f.pattern == nil || f.pattern.MatchString(name) }

// narrow drops the parts that have no chosen row. Parts that always measure all rows stay.
func (f rowFilter) narrow(all []part) ([]part, error) {
	if f.pattern == nil {
		return all, nil
	}
	left := slices.DeleteFunc(slices.Clone(all), func(p part) bool { return p.rows != nil && p.rows(f) == 0 })
	if slices.ContainsFunc(left, func(p part) bool { return p.rows != nil }) {
		return left, nil
	}
	return nil, fmt.Errorf("-rows %q chooses no row of %s", f.pattern, partNames(all))
}
