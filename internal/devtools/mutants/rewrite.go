package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
)

// A mutant is one change of one expression or statement.
type mutant struct {
	id       string // selects it at run time
	name     string // names it without a line number, as in the list of survivors
	path     string
	line     int
	function string
	reason   string // why it may survive, if it is listed
	killer   string // the test that has noticed it
}

// A rewriter puts all mutants of one file into its text, each behind a switch.
type rewriter struct {
	target       target
	path, source string
	tree         *ast.File
	positions    *token.File
	info         *types.Info

	function string         // the one being rewritten
	names    map[string]int // how often each name has occurred in it
	mutants  []*mutant
	declared []string // all functions of the file
}

func (r *rewriter) rewriteFile() string {
	from := r.tree.Name.End()
	var text strings.Builder
	text.WriteString(r.between(r.tree.FileStart, from) + `; import "` + module + `internal/devtools/mutants/switches"`)
	for _, declaration := range r.tree.Decls {
		f, isFunction := declaration.(*ast.FuncDecl)
		if !isFunction {
			continue
		}
		r.function = functionName(f)
		r.declared = append(r.declared, r.function)
		if len(r.target.selects(filepath.Base(r.path), r.function)) == 0 {
			continue
		}
		r.names = map[string]int{}
		text.WriteString(r.between(from, f.Body.Pos()) + r.rewrite(f.Body, f))
		from = f.End()
	}
	return text.String() + r.between(from, r.tree.FileEnd)
}

func functionName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + f.Name.Name
}

// rewrite returns the text of a node with all its mutants.
func (r *rewriter) rewrite(node, parent ast.Node) string {
	if r.isText(node) {
		return r.between(node.Pos(), node.End())
	}
	switch node := node.(type) {
	case ast.Expr:
		return r.changeExpression(node, parent)
	case *ast.IfStmt:
		if r.onlyNotifies(node) {
			return r.rewriteActions(node)
		}
	case ast.Stmt:
		return r.deleteStatement(node, parent, r.rewriteChildren(node))
	}
	return r.rewriteChildren(node)
}

// rewriteActions changes the statements of an if, and leaves its condition alone.
func (r *rewriter) rewriteActions(s *ast.IfStmt) string {
	text, from := "", s.Pos()
	if s.Init != nil {
		text = r.between(from, s.Init.Pos()) + r.rewrite(s.Init, s)
		from = s.Init.End()
	}
	return text + r.between(from, s.Body.Pos()) + r.rewrite(s.Body, s)
}

func (r *rewriter) rewriteChildren(node ast.Node) string {
	text, from := "", node.Pos()
	ast.Inspect(node, func(child ast.Node) bool {
		if child != nil && child != node {
			text += r.between(from, child.Pos()) + r.rewrite(child, node)
			from = child.End()
		}
		return child == node
	})
	return text + r.between(from, node.End())
}

// add notes a mutant, and returns its id.
func (r *rewriter) add(e ast.Node, change string) string { return r.addNamed(e, r.oneLine(e), change) }

func (r *rewriter) addNamed(e ast.Node, what, change string) string {
	name := fmt.Sprintf("%s.%s: %s => %s", filepath.Base(filepath.Dir(r.path)), r.function, what, change)
	r.names[name]++
	if r.names[name] > 1 {
		name += fmt.Sprintf(" #%d", r.names[name])
	}
	id := fmt.Sprintf("%s#%d", r.path, len(r.mutants))
	m := &mutant{id: id, name: name, path: r.path, line: r.positions.Line(e.Pos()), function: r.function}
	r.mutants = append(r.mutants, m)
	return id
}

func (r *rewriter) between(from, to token.Pos) string {
	return r.source[r.positions.Offset(from):r.positions.Offset(to)]
}

func (r *rewriter) oneLine(e ast.Node) string {
	return strings.Join(strings.Fields(r.between(e.Pos(), e.End())), " ")
}

// firstLine names a statement, which may hold a whole function.
func (r *rewriter) firstLine(s ast.Node) string {
	line, _, _ := strings.Cut(r.between(s.Pos(), s.End()), "\n")
	return line
}
