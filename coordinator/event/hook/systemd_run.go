package hook

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// reference matches what systemd would replace by one of our variables, and its escaped dollar sign.
var reference = regexp.MustCompile(`\$\$|\$\{EARSHOT_`)

// passing returns a command of systemd-run with options that pass the variables on: its program gets the environment of
// systemd, not ours. Other commands stay as they are.
func passing(env, args []string) []string {
	if filepath.Base(args[0]) != "systemd-run" || slices.Contains(args, "--scope") { // a scope inherits them
		return args
	}
	command := []string{args[0]}
	for _, variable := range env {
		command = append(command, "--setenv="+strings.ToValidUTF8(variable, "\uFFFD"))
	}
	// systemd would write a value into the text of `sh -c`, where a reason would become commands.
	expands := !slices.Contains(args, "--expand-environment=no")
	for _, arg := range args[1:] {
		if expands {
			arg = reference.ReplaceAllStringFunc(arg, func(found string) string { return "$$" + strings.TrimLeft(found, "$") })
		}
		command = append(command, arg)
	}
	return command
}
