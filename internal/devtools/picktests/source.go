package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// shorteners are the functions by which a test learns that it should do less.
var shorteners = []string{"testing.Short", "earshot/internal/devtools/testenv.Repeats"}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// A source is what the files of a package say about its names. The name of a method starts with a dot, and an
// imported one with its package's path.
type source struct {
	users     map[string][]string // the declarations that mention a name
	writers   map[string][]string // the functions that assign to a name
	variables []string
	tests     []string
}

// longTests returns the tests in a package's files that lead to a shortener, through any functions, methods and
// variables. It goes by names and not by types. So it may return a test too many, which only costs time.
func longTests(dir string, files []string) ([]string, error) {
	s := source{users: map[string][]string{}, writers: map[string][]string{}}
	for _, name := range files {
		if err := s.read(filepath.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	// No test calls TestMain, which may leave its choice in a variable.
	for _, variable := range s.variables {
		for _, writer := range s.writers[variable] {
			s.users[writer] = append(s.users[writer], variable)
		}
	}
	long := s.leadingTo(shorteners)
	return slices.DeleteFunc(s.tests, func(test string) bool { return !long[test] }), nil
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

// leadingTo returns these names, their users, the users of those, and so on.
func (s *source) leadingTo(names []string) map[string]bool {
	found := map[string]bool{}
	for next := slices.Clone(names); len(next) > 0; next = next[1:] {
		if !found[next[0]] {
			found[next[0]] = true
			next = append(next, s.users[next[0]]...)
		}
	}
	return found
}

// importsOf returns the path of each package by its name in a file.
func importsOf(file *ast.File) map[string]string {
	imported := map[string]string{}
	for _, spec := range file.Imports {
		from := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(from)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imported[name] = from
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
