package main

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// housekeeping matches the calls that no test of behaviour can miss: locks, which make race judges, and the release of
// a timer. A function does not compile without its panic.
var housekeeping = regexp.MustCompile(`^\(\*sync\.(RW)?Mutex\)\.|^\(\*time\.(Timer|Ticker)\)\.Stop$|^panic$`)

// isText reports whether a node is a call that logs, or that formats a message. Nothing in it is changed.
func (r *rewriter) isText(node ast.Node) bool {
	if s, isStatement := node.(*ast.ExprStmt); isStatement {
		node = s.X
	}
	call, isCall := node.(*ast.CallExpr)
	if !isCall {
		return false
	}
	writes := strings.HasPrefix(types.ExprString(call.Fun), "fmt.Fprint") // perhaps to a hash
	return !writes && r.callsPackage(call, "fmt", "log/slog", module+"coordinator/status/warning")
}

// isExemptCall reports whether a call stays. Those in its arguments may still be changed.
func (r *rewriter) isExemptCall(call *ast.CallExpr) bool {
	switch callee := r.callee(call).(type) {
	case *types.Builtin:
		return housekeeping.MatchString(callee.Name())
	case *types.Func:
		return housekeeping.MatchString(callee.FullName()) || r.isListedAsText(call) || r.isText(call)
	}
	return false
}

func (r *rewriter) isListedAsText(call *ast.CallExpr) bool {
	callee, isFunction := r.callee(call).(*types.Func)
	if !isFunction || !r.callsPackage(call, module+r.target.dir) {
		return false
	}
	short := strings.NewReplacer(module+r.target.dir+".", "", "(", "", "*", "", ")", "")
	return r.target.exempts(short.Replace(callee.FullName()))
}

// onlyNotifies reports whether a statement does nothing but log, or wake another goroutine. Then its condition decides
// nothing about safety.
func (r *rewriter) onlyNotifies(s ast.Stmt) bool {
	switch s := s.(type) {
	case *ast.ExprStmt:
		call, isCall := s.X.(*ast.CallExpr)
		return isCall && (r.isText(call) || r.isListedAsText(call) || types.ExprString(call.Fun) == "protocol.Signal")
	case *ast.IfStmt:
		acts := func(s ast.Stmt) bool { return !r.onlyNotifies(s) }
		return s.Else == nil && !slices.ContainsFunc(s.Body.List, acts)
	}
	return false
}

// callsPackage reports whether the function or method of a call belongs to one of the packages.
func (r *rewriter) callsPackage(call *ast.CallExpr, paths ...string) bool {
	callee, isFunction := r.callee(call).(*types.Func)
	return isFunction && callee.Pkg() != nil && slices.Contains(paths, callee.Pkg().Path())
}

func (r *rewriter) callee(call *ast.CallExpr) types.Object {
	switch name := call.Fun.(type) {
	case *ast.Ident:
		return r.info.Uses[name]
	case *ast.SelectorExpr:
		return r.info.Uses[name.Sel]
	}
	return nil
}
