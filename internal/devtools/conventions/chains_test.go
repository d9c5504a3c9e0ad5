package conventions

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// In a chain of `if err == nil { err = step() }`, a reader must follow the variable to learn what runs after a failure.
func TestNoStepIsChainedToANilError(t *testing.T) {
	for _, f := range module(t) {
		if !f.isProduct() {
			continue
		}
		for node := range ast.Preorder(f.File) {
			block, isBlock := node.(*ast.BlockStmt)
			for i := 1; isBlock && i < len(block.List); i++ {
				if setsErr(block.List[i-1]) && isChained(block.List[i]) {
					t.Errorf("%s: return early; steps that share their cleanup or wrapping get a function", place(block.List[i].Pos()))
				}
			}
		}
	}
}

func isChained(statement ast.Stmt) bool {
	s, isIf := statement.(*ast.IfStmt)
	return isIf && types.ExprString(s.Cond) == "err == nil" && len(s.Body.List) == 1 && setsErr(s.Body.List[0])
}

func setsErr(statement ast.Stmt) bool {
	s, assigns := statement.(*ast.AssignStmt)
	return assigns && slices.ContainsFunc(s.Lhs, func(e ast.Expr) bool { return types.ExprString(e) == "err" })
}
