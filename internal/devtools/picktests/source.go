package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// shorteners are the functions by which a test learns that it should do less.
var shorteners = []string{"testing.Short", "testenv.Repeats"}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// A source is what the files of a package say about its names. The name of a method starts with a dot, and an
// imported one with its package's name.
type source struct {
	importPath string
	users      map[string][]string // the declarations that mention a name
	writers    map[string][]string // the functions that assign to a name
	variables  []string
	tests      []string
}

// A listed package is what go list says of it.
type listed struct {
	ImportPath, Dir                    string
	GoFiles, TestGoFiles, XTestGoFiles []string
}

// readPackages reads the files that go test compiles with these flags. It knows build tags only as -tags=LIST.
func readPackages(patterns, testFlags []string) ([]*source, error) {
	args := []string{"list", "-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles"}
	for _, flag := range testFlags {
		if strings.HasPrefix(flag, "-tags=") {
			args = append(args, flag)
		}
	}
	list := exec.Command("go", append(args, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages []*source
	for all := json.NewDecoder(bytes.NewReader(out)); all.More(); {
		var p listed
		if err := all.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		s, err := readPackage(p)
		if err != nil {
			return nil, err
		}
		packages = append(packages, s)
	}
	return packages, nil
}

func readPackage(p listed) (*source, error) {
	s := &source{importPath: p.ImportPath, users: map[string][]string{}, writers: map[string][]string{}}
	for _, name := range slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles) {
		if err := s.read(filepath.Join(p.Dir, name)); err != nil {
			return nil, err
		}
	}
	// No test calls TestMain, which may leave its choice in a variable.
	for _, variable := range s.variables {
		for _, writer := range s.writers[variable] {
			s.users[writer] = append(s.users[writer], variable)
		}
	}
	return s, nil
}

// marked returns the tests that call a mark, or the test of that name. A mark in a helper is an error: the reader of a
// test would not see its tier.
func (s *source) marked(mark string) ([]string, error) {
	if slices.Contains(s.tests, mark) {
		return []string{mark}, nil
	}
	for _, user := range s.users[mark] {
		if !slices.Contains(s.tests, user) {
			return nil, fmt.Errorf("%s: %s is no test: call %s in the test function itself", s.importPath, user, mark)
		}
	}
	return s.users[mark], nil
}

func (s *source) read(filename string) error {
	file, err := parser.ParseFile(token.NewFileSet(), filename, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	imported, hasTests := importsOf(file), strings.HasSuffix(filename, "_test.go")
	for _, name := range mentions(file, imported) {
		if !hasTests && slices.Contains(shorteners, name) {
			return fmt.Errorf("%s could shorten tests of other packages unseen: use %s only in a test file", filename, name)
		}
	}
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			name := decl.Name.Name
			if decl.Recv != nil {
				name = "." + name
			}
			if decl.Body != nil {
				note(s.users, mentions(decl.Body, imported), name)
				note(s.writers, assignments(decl.Body, imported), name)
			}
			if hasTests && testName.MatchString(name) && name != "TestMain" {
				s.tests = append(s.tests, name)
			}
		case *ast.GenDecl:
			s.addVariables(decl, imported)
		}
	}
	return nil
}

func (s *source) addVariables(decl *ast.GenDecl, imported map[string]string) {
	if decl.Tok != token.VAR {
		return
	}
	for _, spec := range decl.Specs {
		for _, name := range spec.(*ast.ValueSpec).Names {
			if name.Name != "_" {
				note(s.users, mentions(spec, imported), name.Name)
				s.variables = append(s.variables, name.Name)
			}
		}
	}
}

// note adds a declaration to the list of each name.
func note(lists map[string][]string, names []string, declaration string) {
	for _, name := range names {
		lists[name] = append(lists[name], declaration)
	}
}

// longTests returns all that leads to a shortener, through any functions, methods and variables. It goes by names and
// not by types. So it may return a test too many, which only costs time.
func (s *source) longTests() map[string]bool {
	found := map[string]bool{}
	for next := slices.Clone(shorteners); len(next) > 0; next = next[1:] {
		if !found[next[0]] {
			found[next[0]] = true
			next = append(next, s.users[next[0]]...)
		}
	}
	return found
}

// importsOf returns the own name of each package by its name in a file.
func importsOf(file *ast.File) map[string]string {
	imported := map[string]string{}
	for _, spec := range file.Imports {
		own := path.Base(strings.Trim(spec.Path.Value, `"`))
		name := own
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imported[name] = own
	}
	return imported
}

// mentions returns the names in some code.
func mentions(code ast.Node, imported map[string]string) (names []string) {
	ast.Inspect(code, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Ident:
			names = append(names, node.Name)
		case *ast.SelectorExpr:
			names = append(names, mentions(node.X, imported)...)
			names = append(names, "."+node.Sel.Name) // also after a package's name, which a variable may hide
			if left, ok := node.X.(*ast.Ident); ok {
				names = append(names, imported[left.Name]+"."+node.Sel.Name)
			}
			return false
		}
		return true
	})
	return names
}

// assignments returns the names on the left of the assignments in some code.
func assignments(code ast.Node, imported map[string]string) (names []string) {
	for node := range ast.Preorder(code) {
		if assignment, ok := node.(*ast.AssignStmt); ok && assignment.Tok != token.DEFINE {
			for _, left := range assignment.Lhs {
				names = append(names, mentions(left, imported)...)
			}
		}
	}
	return names
}
