package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// boundaries has, for each comparison, its mutant and the switch between the two.
var boundaries = map[token.Token]struct{ changed, call string }{
	token.LSS: {"<=", "switches.Less"},
	token.GEQ: {">", "!switches.Less"},
	token.GTR: {">=", "switches.Greater"},
	token.LEQ: {"<", "!switches.Greater"},
}

// choosers return one of their two arguments.
var choosers = map[string]string{"min": "switches.Min", "max": "switches.Max", "protocol.Latest": "protocol.Latest"}

// changeExpression returns the text of an expression with all its mutants.
func (r *rewriter) changeExpression(e ast.Expr, parent ast.Node) string {
	if r.info.Types[e].Value != nil {
		return r.changeArgument(e, parent, r.between(e.Pos(), e.End()))
	}
	text := r.changeOperator(e)
	text = r.deleteCall(e, parent, text)
	text = r.changeMoment(e, parent, text)
	text = r.changeArgument(e, parent, text)
	return r.changeValue(e, parent, text)
}

// changeArgument flips a boolean argument: a constant to its opposite, and any other value to each. changeValue has
// the arguments with an operator.
func (r *rewriter) changeArgument(e ast.Expr, parent ast.Node, text string) string {
	call, inCall := parent.(*ast.CallExpr)
	if !inCall || r.isExemptCall(call) {
		return text
	}
	isBoolean := r.hasType(e, "bool") || r.hasType(e, "untyped bool")
	if !isBoolean || isOperation(e) {
		return text
	}
	what := r.oneLine(e) + " for " + types.ExprString(call.Fun)
	constant := r.info.Types[e].Value
	for _, forced := range []string{"true", "false"} {
		if constant == nil || constant.String() != forced {
			text = fmt.Sprintf("switches.Value(%q, %s, %s)", r.addNamed(e, what, forced), text, forced)
		}
	}
	return text
}

// changeMoment takes the present for a time in a variable, where that is passed on or begins a period. A lease must
// count from its request, however late the answer comes.
func (r *rewriter) changeMoment(e ast.Expr, parent ast.Node, text string) string {
	variable, isName := e.(*ast.Ident)
	if !isName || variable.Name == "now" || !r.info.Types[e].IsValue() || !r.hasType(e, "time.Time") {
		return text
	}
	switch parent := parent.(type) {
	case *ast.ReturnStmt, *ast.KeyValueExpr:
	case *ast.CallExpr:
		if r.isExemptCall(parent) || r.callsPackage(parent, "time") {
			return text
		}
	case *ast.SelectorExpr:
		if parent.Sel.Name != "Add" {
			return text
		}
	default:
		return text
	}
	return fmt.Sprintf("switches.Now(%q, %s)", r.add(e, "time.Now()"), text)
}

// changeOperator returns the text of an expression with the mutants that need its operands.
func (r *rewriter) changeOperator(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		boundary, compares := boundaries[e.Op]
		if compares && r.isCount(e.X) {
			id := r.add(e, r.oneLine(e.X)+" "+boundary.changed+" "+r.oneLine(e.Y))
			return fmt.Sprintf("%s(%q, %s, %s)", boundary.call, id, r.rewrite(e.X, e), r.rewrite(e.Y, e))
		}
		if hasOperator(e, token.ADD, token.SUB) && r.isDuration(e) {
			id := r.add(e, r.oneLine(e.X))
			return fmt.Sprintf("%s %s switches.Value(%q, %s, 0)", r.rewrite(e.X, e), e.Op, id, r.rewrite(e.Y, e))
		}
	case *ast.CallExpr:
		choose, chooses := choosers[r.oneLine(e.Fun)]
		if chooses && len(e.Args) == 2 {
			a, b := e.Args[0], e.Args[1]
			idA := r.add(e, r.oneLine(a))
			idB := r.add(e, r.oneLine(b))
			return fmt.Sprintf("switches.Either(%q, %q, %s, %s, %s)",
				idA, idB, choose, r.rewrite(a, e), r.rewrite(b, e))
		}
		method, isMethod := e.Fun.(*ast.SelectorExpr)
		if isMethod && method.Sel.Name == "Add" && r.hasType(method.X, "time.Time") {
			id := r.add(e, r.oneLine(method.X))
			return fmt.Sprintf("%s(switches.Value(%q, %s, 0))", r.rewrite(method, e), id, r.rewrite(e.Args[0], e))
		}
	}
	return r.rewriteChildren(e)
}

// changeValue wraps the text of an expression in the mutants that replace its result.
func (r *rewriter) changeValue(e ast.Expr, parent ast.Node, text string) string {
	if isArithmetic(e) && !isArithmetic(parent) && r.isCount(e) {
		text = fmt.Sprintf("switches.Plus(%q, %s, 1)", r.add(e, "one more"), text)
		return fmt.Sprintf("switches.Plus(%q, %s, -1)", r.add(e, "one less"), text)
	}
	if !r.is(e, types.IsBoolean) {
		return text
	}
	// An active mutant does not evaluate the condition, just as if it were deleted.
	toTrue, toFalse := forcedValues(e, parent)
	if toTrue {
		text = fmt.Sprintf("(switches.On(%[1]q) || switches.Value(%[1]q, %s, true))", r.add(e, "true"), text)
	}
	if toFalse {
		text = fmt.Sprintf("(!switches.On(%[1]q) && switches.Value(%[1]q, %s, false))", r.add(e, "false"), text)
	}
	return text
}

// forcedValues says which constants replace a condition. An operand of && or || gets the one that drops it.
// A chain of && is not made true as a whole, nor one of || false: to drop one operand is the finer change.
func forcedValues(e ast.Expr, parent ast.Node) (toTrue, toFalse bool) {
	toTrue = !hasOperator(ast.Unparen(e), token.LAND)
	toFalse = !hasOperator(ast.Unparen(e), token.LOR)
	switch {
	case hasOperator(parent, token.LAND):
		return toTrue, false
	case hasOperator(parent, token.LOR):
		return false, toFalse
	}
	switch parent.(type) {
	case *ast.IfStmt, *ast.CaseClause, *ast.ReturnStmt:
		return toTrue, toFalse
	case *ast.AssignStmt, *ast.ValueSpec, *ast.KeyValueExpr, *ast.CallExpr:
		if isOperation(e) {
			return toTrue, toFalse
		}
	}
	return false, false
}

func isOperation(e ast.Expr) bool {
	switch e.(type) {
	case *ast.BinaryExpr, *ast.UnaryExpr:
		return true
	}
	return false
}

func hasOperator(node ast.Node, operators ...token.Token) bool {
	binary, isBinary := node.(*ast.BinaryExpr)
	return isBinary && slices.Contains(operators, binary.Op)
}

func isArithmetic(node ast.Node) bool {
	return hasOperator(node, token.ADD, token.SUB, token.MUL, token.QUO)
}

// isCount reports whether one more or less matters. No rule depends on a nanosecond.
func (r *rewriter) isCount(e ast.Expr) bool { return r.is(e, types.IsInteger) && !r.isDuration(e) }

func (r *rewriter) isDuration(e ast.Expr) bool { return r.hasType(e, "time.Duration") }

func (r *rewriter) hasType(e ast.Expr, name string) bool {
	return types.TypeString(r.info.Types[e].Type, nil) == name
}

func (r *rewriter) is(e ast.Expr, kind types.BasicInfo) bool {
	found := r.info.Types[e]
	if !found.IsValue() {
		return false
	}
	basic, isBasic := found.Type.Underlying().(*types.Basic)
	return isBasic && basic.Info()&kind != 0
}
