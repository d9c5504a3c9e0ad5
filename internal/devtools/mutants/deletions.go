package main

import (
	"fmt"
	"go/ast"
	"go/token"
)

// deleteStatement wraps the text of a call or an assignment in the mutant that leaves it out.
func (r *rewriter) deleteStatement(s ast.Stmt, parent ast.Node, text string) string {
	if !standsAlone(s, parent) || !r.isDeletable(s) {
		return text
	}
	return fmt.Sprintf("if !switches.Skips(%q) { %s }", r.addNamed(s, r.firstLine(s), "deleted"), text)
}

// standsAlone reports whether a statement is not in the head of another one.
func standsAlone(s ast.Stmt, parent ast.Node) bool {
	switch parent := parent.(type) {
	case *ast.BlockStmt, *ast.CaseClause:
		return true
	case *ast.CommClause:
		return s != parent.Comm
	}
	return false
}

func (r *rewriter) isDeletable(s ast.Stmt) bool {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.IncDecStmt, *ast.GoStmt:
		return true
	case *ast.DeferStmt:
		return !r.isExemptCall(s.Call) && !r.hasType(s.Call.Fun, "context.CancelFunc")
	case *ast.ExprStmt:
		call, isCall := s.X.(*ast.CallExpr)
		return isCall && !r.isExemptCall(call)
	}
	return false
}

// deleteCall leaves out a call that returns only an error, where the statement needs that result. It becomes nil.
func (r *rewriter) deleteCall(e ast.Expr, parent ast.Node, text string) string {
	call, isCall := e.(*ast.CallExpr)
	if !isCall || !r.hasType(e, "error") || r.isExemptCall(call) || r.callsPackage(call, "context", "errors") {
		return text
	}
	statement, inStatement := parent.(ast.Stmt)
	_, deferred := parent.(*ast.DeferStmt)
	if deferred || inStatement && r.isDeletable(statement) {
		return text
	}
	return fmt.Sprintf("switches.Call(%q, func() error { return %s })", r.addNamed(e, r.firstLine(e), "deleted"), text)
}
