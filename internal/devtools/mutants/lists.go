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

// listsDir has a file for each package, with paragraphs of two kinds.
//
// A package, with a pattern for its tests if not all are to run. The indented words say what is changed: Function or
// Type.Method, file.go, or * for the whole package. -Function exempts one that only logs or makes text, and its calls.
//
// Changes that may survive, as the report prints them. The indented text is the reason.
const listsDir = "internal/devtools/mutants/lists"

// lists is all that listsDir says.
type lists struct {
	mutated []target
	wider   []target          // without words: their tests run for the survivors of all packages
	reasons map[string]string // by the name of a mutant
}

// A target is a package in the lists.
type target struct {
	dir   string // relative to the module
	tests string // a pattern as for go test -run
	words []string
}

// selects returns the words that have a function changed.
func (t target) selects(file, function string) []string {
	if t.exempts(function) {
		return nil
	}
	unrelated := func(word string) bool { return !slices.Contains(t.words, word) }
	return slices.DeleteFunc([]string{"*", file, function}, unrelated)
}

func (t target) exempts(function string) bool { return slices.Contains(t.words, "-"+function) }

// A paragraph is some lines at the margin, and the indented lines that follow them.
type paragraph struct{ heads, body []string }

// readParagraphs skips comments. A blank line ends a paragraph.
func readParagraphs(path string) ([]paragraph, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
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

func readLists(root string) (*lists, error) {
	dir := filepath.Join(root, listsDir)
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("%w: run this in the root of the repository", err)
	}
	l := &lists{reasons: map[string]string{}}
	for _, file := range files {
		path := filepath.Join(dir, file.Name())
		paragraphs, err := readParagraphs(path)
		if err != nil {
			return nil, err
		}
		for _, p := range paragraphs {
			if err := l.add(p); err != nil {
				return nil, fmt.Errorf("%s: %w: %v", path, err, p)
			}
		}
	}
	return l, nil
}

func (l *lists) add(p paragraph) error {
	body := strings.Join(p.body, " ")
	listsChanges := len(p.heads) > 0 && strings.Contains(p.heads[0], " => ")
	if listsChanges {
		if body == "" {
			return errors.New("changes need an indented reason")
		}
		for _, name := range p.heads {
			l.reasons[name] = body
		}
		return nil
	}
	if len(p.heads) != 1 {
		return errors.New("a paragraph must start with one package, or with changes")
	}
	t := target{words: strings.Fields(body)}
	t.dir, t.tests, _ = strings.Cut(p.heads[0], " ")
	if len(t.words) > 0 {
		l.mutated = append(l.mutated, t)
	} else {
		l.wider = append(l.wider, t)
	}
	return nil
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
				listsDir, arg, strings.Join(dirs, "\n  ./"))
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
func (l *lists) addReasons(mutants []*mutant) (err error) {
	reasons := maps.Clone(l.reasons)
	for _, m := range mutants {
		m.reason = reasons[m.name]
		delete(reasons, m.name)
	}
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		err = errors.Join(err, fmt.Errorf("%s: no mutant matches, so update or delete: %s", listsDir, name))
	}
	return err
}
