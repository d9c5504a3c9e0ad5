package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// withPlainSwitches has usage list a boolean flag by its name alone. pflag would add "[=true|false]" to each, which
// makes lines too long for a terminal.
func withPlainSwitches(usage func(*cobra.Command) error) func(*cobra.Command) error {
	hideKind := func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = struct{ pflag.Value }{f.Value} // it lacks IsBoolFlag, by which pflag tells
		}
	}
	return func(c *cobra.Command) error {
		c.LocalFlags().VisitAll(hideKind)
		c.InheritedFlags().VisitAll(hideKind)
		return usage(c)
	}
}
