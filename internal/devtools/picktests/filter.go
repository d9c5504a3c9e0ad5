package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A filter says which tests to run. The zero value picks all.
type filter struct {
	with, without string // marks
	long          bool
	shard, shards int // shard counts from 1
}

func (f *filter) setShard(text string) error {
	_, err := fmt.Sscanf(text, "%d/%d", &f.shard, &f.shards)
	if err != nil || f.shard < 1 || f.shard > f.shards {
		return errors.New("want I/N, with I from 1 to N")
	}
	return nil
}

// arguments returns the packages, and the flags -run and -skip, by which go test runs the tests of this filter.
func (f filter) arguments(packages []*source) ([]string, error) {
	// A list of all tests would be too long for one argument.
	needsRun := f.with != "" || f.long || f.shards > 0
	var words, run, skip []string
	for _, p := range packages {
		picked, leftOut, err := f.pick(p)
		if err != nil {
			return nil, err
		}
		if len(picked) > 0 || !needsRun {
			words = append(words, p.importPath)
		}
		run = append(run, picked...)
		skip = append(skip, leftOut...)
	}
	if len(run) == 0 {
		return nil, errors.New("no test is picked: check the mark or the name")
	}
	// One -skip applies to all packages, so a test of the same name would run in no tier.
	for _, test := range skip {
		if slices.Contains(run, test) {
			return nil, fmt.Errorf("%s has the mark %s in one package, and not in another: rename one", test, f.without)
		}
	}
	if needsRun {
		words = append(words, "-run="+exactly(run))
	}
	if len(skip) > 0 {
		words = append(words, "-skip="+exactly(skip))
	}
	return words, nil
}

// pick returns the tests of one package that are to run, and those with the mark to leave out.
func (f filter) pick(p *source) (picked, leftOut []string, err error) {
	marked, err := p.marked(f.with)
	if err != nil {
		return nil, nil, err
	}
	leftOut, err = p.marked(f.without)
	if err != nil {
		return nil, nil, err
	}
	long := p.longTests()
	for i, test := range p.tests {
		switch {
		case f.with != "" && !slices.Contains(marked, test):
		case slices.Contains(leftOut, test):
		case f.long && !long[test]:
		case f.shards > 0 && i%f.shards != f.shard-1:
		default:
			picked = append(picked, test)
		}
	}
	return picked, leftOut, nil
}

// exactly is the pattern for these tests and no others.
func exactly(tests []string) string { return "^(" + strings.Join(tests, "|") + ")$" }
