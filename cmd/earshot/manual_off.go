//go:build !manual

package main

import "github.com/spf13/cobra"

// buildCommands is empty in the program that users get: see manual_on.go.
func buildCommands() []*cobra.Command { return nil }
