package conventions

import (
	"go/ast"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A rule of the protocol has a code such as S16. It is explained under one heading in a doc.go, and the code is part of
// the names of its tests. The invariants I1 to I8 stand in docs/internals/protocol.md.

const code = `[CFGHKLNOPQRSUV][1-9][0-9]?`

var (
	citedCode  = regexp.MustCompile(`\b` + code + `\b`)
	testedCode = regexp.MustCompile(code)
	heading    = regexp.MustCompile(`^// # (` + code + `(?:, ` + code + `)*): \S`)
)

// places has where each code stands.
type places map[string][]string

func (p places) add(where string, codes []string) {
	for _, c := range codes {
		p[c] = append(p[c], where)
	}
}

func headings(files []file) places {
	all := places{}
	for _, f := range files {
		if filepath.Base(f.path) != "doc.go" || f.Doc == nil {
			continue
		}
		for _, line := range f.Doc.List {
			if match := heading.FindStringSubmatch(line.Text); match != nil {
				all.add(place(line.Pos()), strings.Split(match[1], ", "))
			}
		}
	}
	return all
}

func tests(files []file) places {
	all := places{}
	for _, f := range files {
		for _, declaration := range f.Decls {
			function, isFunction := declaration.(*ast.FuncDecl)
			if isFunction && f.isTest() && strings.HasPrefix(function.Name.Name, "Test") {
				all.add(place(function.Pos()), testedCode.FindAllString(function.Name.Name, -1))
			}
		}
	}
	return all
}

// citations are those in comments and in the maintainers' pages.
func citations(t *testing.T, files []file) places {
	all := places{}
	for _, f := range files {
		for _, comment := range f.Comments {
			all.add(place(comment.Pos()), citedCode.FindAllString(comment.Text(), -1))
		}
	}
	pages, _ := filepath.Glob(root + "/docs/internals/*.md") // the pattern is valid
	for _, page := range pages {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		all.add(strings.TrimPrefix(page, root+"/"), citedCode.FindAllString(string(text), -1))
	}
	return all
}

func TestEachRuleHasOneHeadingAndATest(t *testing.T) {
	files := module(t)
	explained, tested, cited := headings(files), tests(files), citations(t, files)
	require.NotEmpty(t, cited, "no rule is cited")
	for _, c := range slices.Sorted(maps.Keys(cited)) {
		if len(explained[c]) != 1 {
			t.Errorf("%s cites rule %s, which needs one heading `// # %s: Title` in a doc.go, and has %v", cited[c][0], c, c, explained[c])
		}
		if len(tested[c]) == 0 {
			t.Errorf("%s cites rule %s, and no test has that in its name", cited[c][0], c)
		}
	}
}
