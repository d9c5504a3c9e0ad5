package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	functionsFile = "internal/mutants/functions.txt"
	survivorsFile = "internal/mutants/survivors.txt"
)

// A target is a package in the list of functions. One without functions only provides wider tests.
type target struct {
	dir       string   // relative to the module
	tests     string   // a pattern as for go test -run
	functions []string // Function or Type.Method
}

// A paragraph is some lines at the margin, and the indented lines that follow them.
type paragraph struct{ heads, body []string }

// readParagraphs skips comments. A blank line ends a paragraph.
func readParagraphs(path string) ([]paragraph, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%w: run this in the root of the repository", err)
	}
	var all []paragraph
	for block := range strings.SplitSeq(string(data), "\n\n") {
		var p paragraph
		for line := range strings.Lines(block) {
			text := strings.TrimSpace(line)
			switch {
			case text == "" || text[0] == '#':
			case line[0] != text[0]:
				p.body = append(p.body, text)
			case len(p.body) > 0:
				return nil, fmt.Errorf("%s: put a blank line before %q", path, text)
			default:
				p.heads = append(p.heads, text)
			}
		}
		if len(p.heads)+len(p.body) > 0 {
			all = append(all, p)
		}
	}
	return all, nil
}

// readTargets returns the packages to mutate, and those with the wider tests.
func readTargets(root string) (mutated, wider []target, err error) {
	paragraphs, err := readParagraphs(filepath.Join(root, functionsFile))
	if err != nil {
		return nil, nil, err
	}
	for _, p := range paragraphs {
		if len(p.heads) != 1 {
			return nil, nil, fmt.Errorf("%s: a paragraph must start with one package: %v", functionsFile, p)
		}
		t := target{functions: strings.Fields(strings.Join(p.body, " "))}
		t.dir, t.tests, _ = strings.Cut(p.heads[0], " ")
		if len(t.functions) > 0 {
			mutated = append(mutated, t)
		} else {
			wider = append(wider, t)
		}
	}
	return mutated, wider, nil
}

// selectPackages returns the directories that the arguments name, or all without arguments.
func selectPackages(root string, targets []target, args []string) (map[string]bool, error) {
	if len(args) == 0 {
		args = []string{"./..."}
	}
	var dirs []string
	for _, t := range targets {
		dirs = append(dirs, t.dir)
	}
	selected := map[string]bool{}
	for _, arg := range args {
		path, err := withinModule(root, arg)
		if err != nil {
			return nil, err
		}
		name, tree := strings.CutSuffix(path, "...")
		found := false
		for _, dir := range dirs {
			if dir == name || tree && strings.HasPrefix(dir+"/", name) {
				selected[dir] = true
				found = true
			}
		}
		if !found {
			return nil, fmt.Errorf("%s lists no function of %s. Add some, or choose from:\n  ./%s",
				functionsFile, arg, strings.Join(dirs, "\n  ./"))
		}
	}
	return selected, nil
}

// withinModule turns a directory or an import path into a path from the module's root.
func withinModule(root, arg string) (string, error) {
	if !filepath.IsAbs(arg) {
		return strings.TrimPrefix(filepath.Clean(arg), module), nil
	}
	root, err := filepath.Abs(root)
	if err != nil {
		return "", err
	}
	path, err := filepath.Rel(root, arg)
	if err != nil || !filepath.IsLocal(path) {
		return "", fmt.Errorf("%s is outside of this checkout, %s", arg, root)
	}
	return path, nil
}

// addReasons gives the listed survivors their reasons. It fails for an entry that matches no mutant.
func addReasons(root string, mutants []*mutant) error {
	paragraphs, err := readParagraphs(filepath.Join(root, survivorsFile))
	if err != nil {
		return err
	}
	reasons := map[string]string{}
	for _, p := range paragraphs {
		if len(p.heads) == 0 || len(p.body) == 0 {
			return fmt.Errorf("%s: a paragraph needs changes and an indented reason: %v", survivorsFile, p)
		}
		for _, name := range p.heads {
			reasons[name] = strings.Join(p.body, " ")
		}
	}
	for _, m := range mutants {
		m.reason = reasons[m.name]
		delete(reasons, m.name)
	}
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		err = errors.Join(err, fmt.Errorf("%s: no mutant matches, so update or delete: %s", survivorsFile, name))
	}
	return err
}
