package conventions

import (
	"go/ast"
	"go/token"
	"testing"
)

// A reader takes `if` and `switch` for questions, and overlooks an assignment or a call in front of the condition.
func TestTheHeadOfAnIfOrSwitchOnlyDeclares(t *testing.T) {
	for _, f := range module(t) {
		if !f.isProduct() {
			continue
		}
		for node := range ast.Preorder(f.File) {
			head := headOf(node)
			assignment, assigns := head.(*ast.AssignStmt)
			declares := assigns && assignment.Tok == token.DEFINE
			if head != nil && !declares {
				t.Errorf("%s: give this statement a line of its own", place(head.Pos()))
			}
		}
	}
}

func headOf(node ast.Node) ast.Stmt {
	switch s := node.(type) {
	case *ast.IfStmt:
		return s.Init
	case *ast.SwitchStmt:
		return s.Init
	case *ast.TypeSwitchStmt:
		return s.Init
	}
	return nil
}
