package testenv

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/assert"
)

// Tests assert with testify. This file has the few assertions that it lacks.

// AssertingT is the part of testing.TB that the assertions use.
type AssertingT interface {
	Helper()
	Errorf(format string, args ...any)
}

// Equal is assert.Equal for an untyped constant, which gets the type of the other value.
func Equal[V any](t AssertingT, want, got V, msgAndArgs ...any) bool {
	t.Helper()
	return assert.Equal(t, want, got, msgAndArgs...)
}

// Contains asserts that a program's output has all parts. Unlike assert.Contains, it prints the output line by line.
func Contains(t AssertingT, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			t.Errorf("%q is missing in:\n%s", part, output)
		}
	}
}

// ContainsOrEmpty is for a table that expects a part of an error or a text. An empty part expects nil, or an empty text.
func ContainsOrEmpty(t AssertingT, got any, part string, msgAndArgs ...any) {
	t.Helper()
	switch {
	case part == "":
		assert.Contains(t, []any{nil, ""}, got, msgAndArgs...)
	case assert.NotNil(t, got, msgAndArgs...):
		assert.Contains(t, fmt.Sprint(got), part, msgAndArgs...)
	}
}

// NotContains asserts that a program's output has none of the parts.
func NotContains(t AssertingT, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(output, part) {
			t.Errorf("%q is in:\n%s", part, output)
		}
	}
}
