// Package conventions has the tests of how the source is written, as far as the linter cannot check it.
package conventions
