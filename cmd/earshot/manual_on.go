//go:build manual

package main

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/render/manual"
)

// buildCommands are only in the program that `make install` runs. The installed one has no Markdown parser.
func buildCommands() []*cobra.Command {
	return []*cobra.Command{{
		Use: "manual DIR CONFIG.md VERSION", Short: "Write the manual pages", Hidden: true, Args: cobra.ExactArgs(3),
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := os.ReadFile(args[1])
			// The pages show the defaults of the flags, not what the build machine has configured.
			if err := errors.Join(err, os.Unsetenv(config.EnvSocket), os.Setenv(config.EnvFile, os.DevNull)); err != nil {
				return err
			}
			socket := config.AgentSocket()
			if err := errors.Join(os.Setenv(config.EnvSocket, socket), os.Unsetenv(config.EnvFile)); err != nil {
				return err
			}
			return manual.Write(new(app).rootCommand(), string(text), args[0], args[2])
		},
	}}
}
